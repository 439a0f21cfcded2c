// No soak test lasts until a counter overflows. So this starts a cluster's log index, term, revision and log time just
// below 2^31, and again below 2^32.
import { Readable } from 'node:stream';
import { freePorts } from '@coterie/examples/free-ports';
import { afterEach, expect, test } from 'vitest';
import { backupWith, headOf } from '../../mvcc/test/backup/backup-state.js';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { connect, createLocks, createQueue, createTopics, openPeer, restoreBackup } from '../src/index.js';
import type { Kv, Peer } from '../src/index.js';

const fresh = temporaryPaths();
const cluster = { id: 'old', secret: 'secret'.padEnd(32, '.') };
const requestTimeoutMs = 30_000;
const patient = { timeout: 30_000 };
/** How far below the edge the counters start, so that the cluster has formed before they pass it. */
const margin = { entries: 150, revisions: 100, ms: 15_000 };

const opened: Peer[] = [];
afterEach(() => Promise.all(opened.splice(0).map((peer) => peer.close())));

async function take<T>(items: AsyncIterable<T>, count: number): Promise<T[]> {
  const taken: T[] = [];
  for await (const item of items) if (taken.push(item) === count) break;
  return taken;
}

/** `revisions[n]` is the revision at which the key `round` was set to n. */
async function expectHistory(kv: Kv, revisions: readonly number[]): Promise<void> {
  for (const [round, revision] of revisions.entries())
    expect(await kv.get('round', { revision })).toMatchObject({ value: `${round}`, modRevision: revision });
  const batches = await take(kv.watch({ prefix: 'round' }, { fromRevision: revisions[0] }), revisions.length);
  expect(batches.map(({ revision }) => revision)).toEqual(revisions);
}

test.each([31, 32])(
  'a cluster works while its log index, term, revision, member ids and log time pass 2^%d',
  async (bits) => {
    const edge = 2 ** bits;
    const members = (await freePorts(3)).map((port, at) => ({ name: 'abc'[at]!, dataDir: fresh(), listen: { port } }));
    const urls = members.map(({ listen }) => `ws://127.0.0.1:${listen.port}`);
    const peers = { a: urls[0]! };
    const open = async (at: number): Promise<Peer> => {
      const start = at === 0 ? { peers, join: urls } : { join: [peers.a] };
      const peer = await openPeer({ ...members[at]!, requestTimeoutMs, cluster: { ...cluster, ...start } });
      opened.push(peer);
      await peer.ready();
      return peer;
    };
    const counters = {
      appliedIndex: edge - margin.entries,
      appliedTerm: edge - 2,
      revision: edge - margin.revisions,
      logTimeMs: edge - margin.ms,
    };
    await using young = await openPeer({ name: 'young', dataDir: ':memory:', cluster: { id: cluster.id, solo: true } });
    await restoreBackup(Readable.from(backupWith(young, counters)), {
      ...{ name: 'a', dataDir: members[0]!.dataDir, bumpRevisions: 0 },
      cluster: { id: cluster.id, peers },
    });
    const [a, b] = [await open(0), await open(1)];
    await using client = await connect({ urls, cluster, requestTimeoutMs });
    const queue = createQueue<number>(client, { name: 'jobs' });
    const topic = createTopics(client).topic<number>('news');

    // These deadlines are set before the edge, and are due after it.
    await b.put('short', '', { ttlMs: margin.ms });
    await b.put('long', '', { ttlMs: 2 ** 31 - 1 });
    await queue.add(-1, { delayMs: margin.ms });
    const lease = await b.lease({ ttlMs: 10_000 });
    await b.put('renewed', '', { lease });
    const before = (await headOf(b)).state;
    for (const name of ['appliedIndex', 'revision', 'logTimeMs'] as const)
      expect(before[name], name).toBeLessThan(edge);
    expect(await b.get('short')).toBeDefined();

    const rounds = Array.from({ length: 60 }, (_, round) => round);
    const revisions: number[] = [];
    for (const round of rounds) {
      const mutex = createLocks<Kv>([a, b, client][round % 3]!).mutex('round');
      await mutex.run(async ({ kv, token }) => {
        expect(token).toBeGreaterThan(revisions.at(-1) ?? 0);
        revisions.push((await kv.put('round', `${round}`)).revision);
      });
      await queue.add(round);
      await topic.publish(round);
    }
    for (const kv of [a, b, client]) await expectHistory(kv, revisions);
    const messages = await take(topic.subscribe({ from: 'earliest' }), rounds.length);
    expect(messages.map(({ data }) => data)).toEqual(rounds);
    const jobs: number[] = [];
    const worker = queue.process(({ data }) => void jobs.push(data));
    await expect.poll(() => jobs.length, patient).toBe(rounds.length + 1);
    expect(jobs.filter((data) => data >= 0)).toEqual(rounds);
    await worker.close();
    await expect.poll(() => b.get('short'), patient).toBeUndefined();
    expect(await b.get('renewed')).toBeDefined();

    // A member's id is the log index at which it joins.
    const c = await open(2);
    await expect.poll(async () => (await a.members.list()).filter(({ voter }) => voter).length, patient).toBe(3);
    await a.transferLeadership({ to: 'c' });
    await client.put('leader', 'c');
    await client.close();

    await Promise.all([a, b, c].map((peer) => peer.close()));
    const restarted = await Promise.all([0, 1, 2].map(open));
    await expectHistory(restarted[0]!, revisions);
    await restarted[2]!.compact(edge + 1);
    for (const peer of restarted) {
      expect(await peer.get('long')).toBeDefined();
      await expect(peer.get('round', { revision: edge - 1 })).rejects.toMatchObject({ code: 'ERR_COMPACTED' });
      const { state } = await headOf(peer);
      for (const name of Object.keys(counters) as (keyof typeof counters)[])
        expect(state[name], name).toBeGreaterThan(edge);
    }
  },
  120_000,
);
