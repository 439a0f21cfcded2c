import { EventEmitter } from 'node:events';
import { hasCode } from '@coterie/errors';
import { clear, type AnyKv, type Kv } from '@coterie/kv';
import { loggerOf } from '@coterie/recipes/runtime';
import { CallOrder } from './call-order.js';
import { adapterView, keysWith, readValues, storedTtlMs } from './text-store.js';

/** Options of {@link KeyvCoterie}. */
export interface KeyvCoterieOptions {
  /** The prefix of all keys. Default `'keyv/'`. */
  prefix?: string | undefined;
}

/** A `set` that was sent, and the next one of its key. */
interface Put {
  readonly done: Promise<unknown>;
  next?: Put;
}

const succeeds = async (call: Promise<unknown>) => (await Promise.allSettled([call]))[0].status === 'fulfilled';

/**
 * Keyv 6 does not set `namespace` here, but passes keys such as `users::ann`. Keyv's Redis adapter has the same rule
 * for them. With `has`, `hasMany`, `setMany` and `deleteMany`, Keyv 6 would set it, and the stored keys would change.
 */
const isOutsideNamespaces = (key: string): boolean => !key.includes('::');

/** A Keyv storage adapter. Create one for each `Keyv` instance, because Keyv sets its `namespace`. */
export class KeyvCoterie extends EventEmitter {
  /** Keyv 5 offers `iterator()` only for the dialects on its own list, of which etcd is the closest. */
  readonly opts = { dialect: 'etcd', url: '' };
  /** Set by Keyv 5, even to `undefined`. Until then, the property does not exist. */
  declare namespace: string | undefined;
  readonly #kv: Kv;
  readonly #order: CallOrder;
  /** The keys with pending calls of `set`. */
  readonly #setting = new Map<string, { last?: Put; calls: number }>();

  /** @throws CoterieError ERR_INVALID_ARGUMENT */
  constructor(kv: AnyKv, options: KeyvCoterieOptions = {}) {
    super();
    this.#kv = adapterView(kv, options, { prefix: true }, 'keyv/');
    this.#order = new CallOrder(this.#kv);
  }

  /** Returns the value as Keyv serialized it. */
  async get<Value>(key: string): Promise<Value | undefined> {
    const view = this.#view;
    return (await this.#order.run('read', [key], () => view.get(key)))?.value as Value | undefined;
  }

  /** Returns values in the order of the keys. */
  async getMany<Value>(keys: string[]): Promise<(Value | undefined)[]> {
    const view = this.#view;
    return (await this.#order.run('read', keys, () => readValues(view, keys))) as (Value | undefined)[];
  }

  /**
   * @param ttl in ms. Keyv hides an expired value itself; the store's TTL frees its space.
   * @throws CoterieError ERR_TOO_LARGE, after deleting the old value, because cache-manager ignores the error
   */
  async set(key: string, value: string, ttl?: number): Promise<boolean> {
    const view = this.#view;
    await this.#order.run('write', [key], () => this.#put(view, key, value, ttl ? storedTtlMs(ttl) : undefined));
    return true;
  }

  /** @returns whether the key existed */
  async delete(key: string): Promise<boolean> {
    const view = this.#view;
    return (await this.#order.run('write', [key], () => view.delete(key))).deleted > 0;
  }

  /** Deletes the keys of this namespace. */
  async clear(): Promise<void> {
    const view = this.#view;
    if (Object.hasOwn(this, 'namespace')) return this.#order.clear(() => clear(view, { all: true }));
    const earlierWrites = this.#order.list(() => Promise.resolve());
    const cleared = this.#order.clear(async () => {
      await earlierWrites;
      for await (const keys of keysWith(view, ''))
        await Promise.all(keys.filter(isOutsideNamespaces).map((key) => view.delete(key)));
    });
    await Promise.all([earlierWrites, cleared]);
  }

  /** Yields the keys and values of this namespace. Keyv 6 passes its own, and filters the keys by it. */
  async *iterator<Value>(namespace?: string): AsyncGenerator<[string, Awaited<Value>], void> {
    const view = this.#view;
    await this.#order.list(() => Promise.resolve());
    for await (const page of keysWith(view, '')) {
      const keys = namespace || Object.hasOwn(this, 'namespace') ? page : page.filter(isOutsideNamespaces);
      for (const [at, value] of (await readValues(view, keys)).entries()) {
        if (value !== undefined) yield [keys[at]!, value as Awaited<Value>];
      }
    }
  }

  async #put(view: Kv, key: string, value: string, ttlMs: number | undefined): Promise<void> {
    const put: Put = { done: view.put(key, value, { ttlMs }) };
    const { last, calls } = this.#setting.get(key) ?? { calls: 0 };
    if (last !== undefined) last.next = put;
    this.#setting.set(key, { last: put, calls: calls + 1 });
    try {
      await put.done;
    } catch (error) {
      if (!hasCode(error, 'ERR_TOO_LARGE')) throw error;
      // Writes do not wait for each other. If a later one replaces the old value, a delete would remove the new one.
      let later = put.next;
      while (later !== undefined && !(await succeeds(later.done))) later = later.next;
      const oldValueRemoved = later !== undefined || (await succeeds(view.delete(key)));
      const message = 'Keyv adapter: an entry is too large and was not stored: compress or split it';
      loggerOf(view)?.warn({ error: String(error), oldValueRemoved }, message);
      throw error;
    } finally {
      if (--this.#setting.get(key)!.calls === 0) this.#setting.delete(key);
    }
  }

  /** Keyv's own key prefix can be turned off, so it cannot separate namespaces. */
  get #view(): Kv {
    return this.#kv.namespace(`${encodeURIComponent(this.namespace ?? '')}/`);
  }
}
