// Sends bursts of writes through a proxy that limits each host's bandwidth. No election may happen, no lock may be
// lost, no call may fail, and resends may add at most a quarter to the bytes.
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { streamBackup } from '@coterie/client';
import { expect, test } from 'vitest';
import { createLocks, type CoterieError, type Kv } from '../../src/index.js';
import { cluster, openClient, openCluster, openMember, urlOf } from './shaped-cluster.js';
import { ShapedNetwork } from './shaped-network.js';

/** The member `a` leads. The member `c` holds a lock, and makes small puts and linearizable reads. */
interface Corner {
  /** Each host's bandwidth in each direction, in Mbit/s. */
  readonly mbit: number;
  readonly mbitOfC?: number;
  readonly limits?: { readonly lagBytes: number };
  readonly roundTripMs: number;
  readonly members?: number;
  /** The hosts that share the burst. One that is not a member is a remote client. */
  readonly writers: readonly string[];
  readonly values: number;
  readonly valueBytes: number;
  /** Copies the store during the burst. */
  readonly transfer?: keyof typeof transfers;
}

const usual = { mbit: 20, roundTripMs: 10, writers: ['a'], valueBytes: 100_000 };
const corners: Record<string, Corner> = {
  'a follower imports at 100 Mbit/s': { ...usual, mbit: 100, roundTripMs: 2, writers: ['b'], values: 500 },
  'the leader imports at 20 Mbit/s': { ...usual, values: 140 },
  'a follower imports at 20 Mbit/s': { ...usual, writers: ['b'], values: 140 },
  'values of 500 KB at 5 Mbit/s': { ...usual, mbit: 5, roundTripMs: 30, values: 7, valueBytes: 500_000 },
  'bursts of small values': { ...usual, mbit: 5, writers: ['a', 'b'], values: 8000, valueBytes: 256 },
  'the largest values': { ...usual, mbit: 40, writers: ['a', 'b'], values: 22, valueBytes: 1008 * 1024 },
  'round trips of 150 ms': { ...usual, roundTripMs: 150, writers: ['b'], values: 90 },
  'five members': { ...usual, members: 5, writers: ['a', 'b', 'd', 'e'], values: 60 },
  'only the lock holder has a slow link': {
    ...usual,
    mbit: 200,
    mbitOfC: 5,
    values: 75,
    limits: { lagBytes: 256 << 10 },
  },
  'six remote clients': { ...usual, writers: ['u', 'v', 'w', 'x', 'y', 'z'], values: 120 },
  'a join with a snapshot': { ...usual, values: 50, transfer: 'join' },
  'a backup': { ...usual, writers: ['b'], values: 70, transfer: 'backup' },
};

/** The values that are stored before a transfer. */
const storedValues = 30;
/** An allowance for a write's key and headers. */
const headerBytes = 64;
/** With the default limits, a join needs a snapshot only after 64 MiB of writes. */
const shortLog = { limits: { checkpointBytes: 1 << 20, trailingEntries: 1 } };

/** Each returns the bytes that had to be sent for it. */
const transfers = {
  async join(network: ShapedNetwork, burst: Promise<unknown>, { values, valueBytes }: Corner): Promise<number> {
    const joiner = await openMember(network, 'joiner', { cluster: { ...cluster, join: [urlOf('a')] } });
    await joiner.ready({ timeoutMs: 60_000 });
    await burst;
    await joiner.get('small');
    const { metrics } = await joiner.metrics();
    expect(metrics['coterie_snapshots_total']!.samples).toContainEqual({ labels: { result: 'installed' }, value: 1 });
    // A snapshot has each value in the keys and in the history.
    return (2 * storedValues + values) * valueBytes;
  },

  async backup(network: ShapedNetwork, _burst: Promise<unknown>, { valueBytes }: Corner): Promise<number> {
    const client = await openClient(network, 'archive');
    const options = { consistency: 'linearizable', signal: AbortSignal.timeout(60_000) } as const;
    let bytes = 0;
    for await (const chunk of streamBackup(client, options)) bytes += chunk.length;
    expect(bytes).toBeGreaterThan(storedValues * valueBytes);
    return bytes;
  },
};

/** Counts failures by kind, so that one run shows all of them. */
class Failures {
  readonly counts: Record<string, number> = {};

  async of<T>(what: string, call: Promise<T>): Promise<T | undefined> {
    try {
      return await call;
    } catch (error) {
      const kind = `${what}: ${(error as Partial<CoterieError>).code ?? String(error)}`;
      this.counts[kind] = (this.counts[kind] ?? 0) + 1;
      return undefined;
    }
  }
}

async function repeatDuring(work: Promise<unknown>, call: () => Promise<unknown>): Promise<void> {
  const done = work.then(() => true);
  do await call();
  while (!(await Promise.race([done, sleep(200, false)])));
}

/** Each value goes to every follower, and first to the leader unless it starts there. */
function burstBytes({ members = 3, writers, values, valueBytes }: Corner): number {
  const forwarded = writers.filter((name) => name !== 'a').length / writers.length;
  return values * (valueBytes + headerBytes) * (members - 1 + forwarded);
}

test.for(Object.entries(corners))('a slow link causes no failure: %s', { timeout: 180_000 }, async ([, corner]) => {
  const { mbit, mbitOfC = mbit, members: size = 3, transfer } = corner;
  const network = new ShapedNetwork(corner.roundTripMs, (host) => (host === 'c' ? mbitOfC : mbit));
  const names = ['a', 'b', 'c', 'd', 'e'].slice(0, size);
  const members = await openCluster(network, names, transfer === 'join' ? shortLog : { limits: corner.limits });
  const [leader, holder, all] = [members['a']!, members['c']!, Object.values(members)];
  const writers: Kv[] = [];
  for (const name of corner.writers) writers.push(members[name] ?? (await openClient(network, name)));
  // Random text, which LevelDB cannot compress in a snapshot.
  const put = (kv: Kv, key: string): Promise<unknown> =>
    kv.put(key, randomBytes(corner.valueBytes * 0.75).toString('base64'));
  if (transfer !== undefined) for (let at = 0; at < storedValues; at++) await put(leader, `stored/${at}`);
  const lock = await createLocks(holder).mutex('report').acquire();
  const before = { term: leader.status().term, bytes: network.bytes };

  const failures = new Failures();
  const write = (at: number): Promise<unknown> => failures.of('import', put(writers[at % writers.length]!, `k/${at}`));
  const burst = Promise.all(Array.from({ length: corner.values }, (_, at) => write(at)));
  const copied = Promise.resolve(transfer && failures.of(transfer, transfers[transfer](network, burst, corner)));
  // A member has received the whole burst once it can read.
  const received = burst.then(() => Promise.all(all.map((member) => failures.of('last read', member.get('small')))));
  const work = Promise.all([copied, received]);
  await Promise.all([
    repeatDuring(work, () => failures.of('small put', holder.put('small', 'v'))),
    repeatDuring(work, () => failures.of('read', holder.get('small'))),
  ]);

  const elections = Math.max(...all.map((member) => member.status().term)) - before.term;
  const sentPerNeeded = (network.bytes - before.bytes) / (burstBytes(corner) + ((await copied) ?? 0));
  expect.soft({ elections, held: lock.held, ...failures.counts }).toEqual({ elections: 0, held: true });
  expect.soft(sentPerNeeded, 'bytes sent per byte needed').toBeLessThanOrEqual(1.25);
  // Far fewer would mean that data bypasses the proxy, or that the estimate hides resends.
  expect.soft(sentPerNeeded, 'bytes sent per byte needed').toBeGreaterThan(0.85);
});
