import {
  clockOf,
  follow,
  isPassing,
  loggerOf,
  reportVisibly,
  revisionIsGone,
  TaskScope,
} from '@coterie/recipes/runtime';
import type { Driver, WatchCallback } from 'unstorage';
import { CoterieError, invalid } from '@coterie/errors';
import { clear, type AnyKv, type Kv, type WatchEvent } from '@coterie/kv';
import { CallOrder } from './call-order.js';
import { adapterView, keysWith, rangeOf, readValues, storedTtlMs } from './text-store.js';

/** Options of {@link coterieDriver}. */
export interface CoterieDriverOptions {
  /** The prefix of all keys. Default `'unstorage/'`. */
  prefix?: string | undefined;
  /** The default time to live in seconds, as in other unstorage drivers. Default: none. */
  ttl?: number | undefined;
  /** Called if a listener fails, or a watch has missed changes. Default: the `Kv`'s logger, or a process warning. */
  onWatchError?: ((error: unknown) => void) | undefined;
}

/**
 * Creates an unstorage driver. Its `watch` reports the changes of all processes. `dispose` leaves the `Kv` open.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function coterieDriver(kv: AnyKv, options: CoterieDriverOptions = {}): Driver<CoterieDriverOptions, Kv> {
  const view = adapterView(kv, options, { prefix: true, ttl: true, onWatchError: true }, 'unstorage/');
  const warn = (error: unknown): void => reportVisibly(loggerOf(kv), 'coterie/unstorage: a watch failed', error);
  const { ttl: defaultTtl = 0, onWatchError = warn } = options;
  if (typeof defaultTtl !== 'number' || !(defaultTtl >= 0)) throw invalid('ttl', 'must be a number of seconds');
  if (typeof onWatchError !== 'function') throw invalid('onWatchError', 'must be a function');
  const watches = new Set<TaskScope>();
  const order = new CallOrder(view);
  const read = (key: string) => order.run('read', [key], () => view.get(key));
  return {
    name: 'coterie',
    options,
    flags: { ttl: true },
    getInstance: () => view,
    hasItem: async (key) => (await read(key)) !== undefined,
    getItem: async (key) => (await read(key))?.value ?? null,
    async getItems(items) {
      const keys = items.map(({ key }) => key);
      const values = await order.run('read', keys, () => readValues(view, keys));
      return values.map((value, at) => ({ key: keys[at]!, value: value ?? null }));
    },
    async setItem(key, value, opts?: { ttl?: number }) {
      const ttl = opts?.ttl ?? defaultTtl;
      const ttlMs = ttl === 0 ? undefined : storedTtlMs(ttl * 1_000);
      await order.run('write', [key], () => view.put(key, value, { ttlMs }));
    },
    async removeItem(key) {
      await order.run('write', [key], () => view.delete(key));
    },
    async getKeys(base = '') {
      const keys: string[] = [];
      await order.list(async () => {
        for await (const page of keysWith(view, base)) keys.push(...page);
      });
      return keys;
    },
    async clear(base?: string) {
      await order.clear(() => clear(view, rangeOf(base ?? '')));
    },
    async watch(callback) {
      const scope: TaskScope = new TaskScope(() => watches.delete(scope));
      let [isOpen, cause]: [boolean, unknown] = [false, undefined];
      const changes = follow(view, () => [{ all: true }], {
        ...{
          clock: clockOf(kv),
          logger: loggerOf(kv),
          signal: scope.signal,
          what: 'an unstorage watch',
          since: 'changes',
        },
        isFatal: () => !isOpen,
        onError: (error) => {
          // A lasting error is reported once.
          if (String(error) !== String(cause) && (revisionIsGone(error) || !isPassing(error))) onWatchError(error);
          cause = error;
        },
      });
      if ((await changes.next()).done === true)
        throw new CoterieError('ERR_CLOSED', { message: 'the store is closed' });
      isOpen = true;
      watches.add(scope);
      const deliver = async (): Promise<void> => {
        for await (const { events } of changes) {
          cause = undefined;
          for (const event of events) notify(callback, event, onWatchError);
        }
      };
      void deliver().catch(warn).then(scope.close);
      return scope.close;
    },
    async dispose() {
      await Promise.all([...watches].map((watch) => watch.close()));
    },
  };
}

function notify(callback: WatchCallback, { type, entry }: WatchEvent, onError: (error: unknown) => void): void {
  try {
    callback(type === 'put' ? 'update' : 'remove', entry.key);
  } catch (error) {
    onError(error);
  }
}
