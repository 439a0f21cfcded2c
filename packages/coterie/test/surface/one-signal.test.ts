import { createIds, createLocks } from '@coterie/recipes';
import { getEventListeners } from 'node:events';
import { PassThrough } from 'node:stream';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { op, openPeer, type CallOptions, type Peer } from '../../src/index.js';

let peer: Peer;
beforeAll(async () => {
  peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'x', solo: true } });
  await peer.put('k', 'v');
});
afterAll(() => peer.close());

const all = { all: true } as const;
const backup = (opts: CallOptions): Promise<unknown> => {
  const to = new PassThrough();
  to.resume();
  return peer.backup(to, opts);
};
const calls: [string, (opts: CallOptions) => Promise<unknown>][] = [
  ['put', (opts) => peer.put('k', 'v', opts)],
  ['txn', (opts) => peer.txn({ success: [op.put('k', 'v')] }, opts)],
  ['update', (opts) => peer.update('k', (value) => `${value}.`, { ...opts, maxAttempts: 1000 })],
  ['add', (opts) => peer.add('n', 1, opts)],
  ['delete', (opts) => peer.delete('k', opts)],
  ['compact', async (opts) => peer.compact((await peer.put('c', 'v')).revision, { ...opts, physical: true })],
  ['get', (opts) => peer.get('k', opts)],
  ['get of a later revision', (opts) => peer.get('k', { ...opts, minRevision: peer.status().revision + 1 })],
  ['range', (opts) => peer.range(all, opts)],
  ['lease', (opts) => peer.lease({ ttlMs: 60_000, ...opts })],
  ['leases', (opts) => peer.leases(opts)],
  ['ready', (opts) => peer.ready(opts)],
  ['members', (opts) => peer.members.list(opts)],
  ['quotas', (opts) => peer.quotas.list(opts)],
  ['diagnostics', (opts) => peer.diagnostics(opts)],
  ['backup', backup],
  [
    'locks',
    (opts) =>
      createLocks(peer)
        .mutex('m')
        .run(() => 1, opts),
  ],
  ['ids', (opts) => createIds(peer).block(`ids`).ready(opts)],
];
const endless: [string, (opts: { signal: AbortSignal }) => AsyncIterator<unknown>][] = [
  ['iterate', (opts) => peer.iterate(all, opts)],
  ['watch', (opts) => peer.watch(all, opts)],
  ['statusChanges', (opts) => peer.statusChanges(opts)[Symbol.asyncIterator]()],
];
const times = Array.from({ length: 30 });

// Node warns of a leak where a signal has more than ten listeners.
describe('concurrent calls that share an AbortSignal add few listeners, and remove them when they finish', () => {
  it.each(calls)('%s', async (_name, call) => {
    const { signal } = new AbortController();
    let most = 0;
    const look = setInterval(() => (most = Math.max(most, getEventListeners(signal, 'abort').length)), 0);
    const done = Promise.allSettled(times.map(() => call({ signal })));
    most = getEventListeners(signal, 'abort').length;
    // What waits for a later revision.
    await peer.put('other', 'v');
    const failed = (await done).filter(({ status }) => status === 'rejected');
    clearInterval(look);
    expect(failed).toEqual([]);
    expect(most).toBeLessThan(5);
    expect(getEventListeners(signal, 'abort')).toEqual([]);
  });

  it.each(endless)('%s', async (_name, begin) => {
    const abort = new AbortController();
    const { signal } = abort;
    const begun = times.map(() => begin({ signal }));
    const first = Promise.allSettled(begun.map((each) => each.next()));
    await new Promise((resolve) => setTimeout(resolve, 10));
    expect(getEventListeners(signal, 'abort').length).toBeLessThan(5);
    abort.abort();
    await first;
    const ended = await Promise.allSettled(begun.map((each) => each.next()));
    expect(ended.filter((each) => each.status === 'fulfilled' && each.value.done !== true)).toEqual([]);
    expect(getEventListeners(signal, 'abort')).toEqual([]);
  });
});

describe('every call rejects an invalid timeoutMs, and accepts fractional and very large ones', () => {
  const bad = [-1, NaN, -Infinity, '5', null, 5n, {}] as unknown[] as number[];
  it.each(calls)('%s', async (_name, call) => {
    for (const timeoutMs of bad) {
      await expect(call({ timeoutMs })).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument: 'timeoutMs' });
    }
    // Any number of milliseconds is one, also what no timer can wait.
    const sound = [1500.5, 2 ** 31 - 1.5, 2 ** 40, Infinity];
    const done = Promise.all(sound.map((timeoutMs) => call({ timeoutMs })));
    await peer.put('other', 'v');
    await done;
  });
});
