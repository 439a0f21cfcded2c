import { Readable } from 'node:stream';
import { openStore, restoreStore } from '@coterie/mvcc';
import * as recipes from '@coterie/recipes';
import { afterAll, beforeAll, expect, test } from 'vitest';
import * as coterie from '../../src/index.js';
import { Site } from '../handles/handles.js';
import { calls, peerCalls } from './calls.js';
import { subjectsOn, type Subjects } from './subjects.js';

const unknown = { colour: 'red' };
const refusal = { code: 'ERR_INVALID_ARGUMENT', message: expect.stringContaining('colour') };

let site: Site;
let peer: coterie.Peer;
let subjects: Subjects;
beforeAll(async () => {
  site = await Site.of(1);
  peer = await site.other(0);
  subjects = await subjectsOn(peer, site.dir);
}, 60_000);
afterAll(() => site[Symbol.asyncDispose]());

/** These have no options, or only pass their arguments on to the application's code. */
const withoutOptions = [
  'singleton.call',
  'job.progress',
  'coordinator.shouldRun',
  'createCounters',
  'createRunCoordinator',
];
/** Their last argument is an object, but not the options. */
const takesObject = /^(kv\.(range|iterate|txn)|locks\.release|registry\.register|quotas\.(set|remove))$/;

function withOption(row: string, args: readonly unknown[]): unknown[] {
  const last = args.at(-1);
  if (last?.constructor === Object && !takesObject.test(row)) return [...args.slice(0, -1), { ...last, ...unknown }];
  // A limiter's options follow the cost.
  return [...args, ...(row.startsWith('limiter.') ? [1] : []), unknown];
}

const originals = new WeakMap<object, object>();

/** Adds the unknown option to the call that a row names, on whichever object the row reaches it. */
function misspelling<T>(subject: T, row: string): T {
  if (typeof subject !== 'object' || subject === null) return subject;
  const method = /(\w+)( |$)/.exec(row)![1];
  const proxy = new Proxy(subject, {
    get(target, name) {
      const value: unknown = Reflect.get(target, name);
      if (typeof value !== 'function') return misspelling(value, row);
      return (...given: unknown[]): unknown => {
        const args = given.map((arg) => originals.get(arg as object) ?? arg);
        if (name === method) return Reflect.apply(value, target, withOption(row, args));
        const result: unknown = Reflect.apply(value, target, args);
        return name === 'service' ? misspelling(result, row) : result;
      };
    },
  });
  originals.set(proxy, subject);
  return proxy;
}

const attempt = (call: () => unknown): Promise<unknown> => new Promise((resolve) => resolve(call()));

test.each(Object.entries(calls).filter(([row]) => !withoutOptions.includes(row)))(
  '%s refuses an unknown option',
  async (row, [, start]) => {
    await expect(attempt(() => start(misspelling(subjects, row)))).rejects.toMatchObject(refusal);
  },
);

test.each(Object.entries(peerCalls))('%s of a peer refuses an unknown option', async (row, [, start]) => {
  await expect(attempt(() => start(misspelling(peer, row)))).rejects.toMatchObject(refusal);
});

const cluster = { id: 'options' };
const nothing = (): undefined => undefined;
/** The calls that create an object, or need no open store. */
const others: Record<string, (opts: object) => unknown> = {
  ...Object.fromEntries(
    Object.entries(recipes)
      .filter(
        ([name, create]) => name.startsWith('create') && !withoutOptions.includes(name) && typeof create === 'function',
      )
      .map(([name, create]) => [
        name,
        (opts: object): unknown =>
          Reflect.apply(create as () => unknown, undefined, [
            name === 'createConfigHandler' ? subjects.config : peer,
            opts,
          ]),
      ]),
  ),
  block: (opts) => coterie.createIds(peer).block('b', opts),
  addOp: (opts) => peer.txn({ success: [subjects.counter.addOp(1, opts)] }),
  mutex: (opts) => subjects.locks.mutex('m', opts),
  semaphore: (opts) => subjects.locks.semaphore('s', { limit: 1, ...opts }),
  topic: (opts) => coterie.createTopics(peer).topic('t', opts),
  service: (opts) => subjects.registry.service('s', opts),
  namespace: (opts) => subjects.config.namespace('n', opts),
  clear: (opts) => coterie.clear(peer, { prefix: 'none' }, opts),
  closeOnSignals: (opts) => coterie.closeOnSignals([{ close: nothing }], opts),
  createHttpHandler: (opts) => coterie.createHttpHandler(peer, opts),
  openStore: (opts) => openStore({ dir: ':memory:', ...opts }),
  restoreStore: (opts) => restoreStore(Readable.from([]), { dir: `${site.dir}/new`, ...opts }),
  restoreBackup: (opts) =>
    coterie.restoreBackup(Readable.from([]), { name: 'a', dataDir: `${site.dir}/new`, cluster, ...opts }),
  inspectDataDir: (opts) => coterie.inspectDataDir({ dataDir: `${site.dir}/new`, ...opts }),
  recoverCluster: (opts) => coterie.recoverCluster({ dataDir: `${site.dir}/new`, ...opts }),
};

test.each(Object.entries(others))('%s refuses an unknown option', async (_, call) => {
  await expect(attempt(() => call(unknown))).rejects.toMatchObject(refusal);
});

test('a sequence refuses the options of a counter', async () => {
  await expect(subjects.sequence.next({ ttlMs: 1_000 } as object)).rejects.toMatchObject({ argument: 'options.ttlMs' });
});
