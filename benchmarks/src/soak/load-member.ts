// One member of a load. It runs each step that its parent names, and then checks that it still holds its lock.
import assert from 'node:assert/strict';
import { randomBytes, randomInt } from 'node:crypto';
import { on } from 'node:events';
import fs from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  createLocks,
  openPeer,
  restoreBackup,
  type Lock,
  type Peer,
  type PeerOptions,
  type ValueMetric,
} from 'coterie';
import { atOnce, inTurn } from '../growth/growth-case.js';
import { bulkKeys, keyOf, type Load, prefix, rangeKeys } from './loads.js';
import { smallestBudget } from './workload.js';

export interface MemberOrder {
  readonly load: Load;
  readonly options: PeerOptions;
  readonly backupFile: string;
}

export type Step = keyof typeof steps;

const { load, options, backupFile } = JSON.parse(process.argv[2]!) as MemberOrder;
const { keys, valueBytes, callers, ttlMs } = load;
const text = randomBytes(valueBytes).toString('hex');
let peer: Peer;
let lock: Lock | undefined;
let skippedMs = 0;
const clock = { now: () => performance.now() + skippedMs, setInterval, clearInterval } as PeerOptions['clock'];

/** Printed if a step fails. */
const logged: string[] = [];
const log = (fields: object, message = ''): void =>
  void logged.push(`${process.uptime().toFixed(1)} s: ${message} ${JSON.stringify(fields)}`);
const logger = { debug: () => undefined, info: log, warn: log, error: log };

const valueOf = (n: number): string => text.slice(n % valueBytes, (n % valueBytes) + valueBytes);
const put = (n = randomInt(keys)) => peer.put(keyOf(n), valueOf(n), { ttlMs });
const overwrite = () => inTurn(Math.min(keys / 2, 100_000), () => put(), callers);
const range = (revision?: number) => peer.range({ gte: keyOf(randomInt(keys)) }, { limit: rangeKeys(load), revision });
const count = async (): Promise<number> =>
  (await peer.range({ prefix }, { countOnly: true, timeoutMs: 600_000 })).count;

const steps = {
  async open() {
    peer = await openPeer({ ...options, clock, logger, memoryBytes: smallestBudget });
    await peer.ready({ timeoutMs: 600_000 });
  },
  async lock() {
    lock = await createLocks(peer).mutex(`held-${process.pid}`).acquire();
  },
  demote: () => peer.members.demote(options.name),
  /** Opens a member that has missed more log than the leader keeps. */
  async 'catch up'() {
    await steps.open();
    await peer.get(prefix, { timeoutMs: 600_000 });
    const { samples } = (await peer.metrics()).metrics['coterie_snapshots_total'] as ValueMetric;
    assert.equal(samples.find(({ labels }) => labels['result'] === 'installed')?.value, 1, 'one snapshot is installed');
  },
  fill: () => inTurn(keys, put, callers),
  overwrite,
  ranges: () => inTurn((2 * keys) / rangeKeys(load), () => range(), 16),
  async 'old revisions'() {
    const { revision } = await put();
    await inTurn(2 * bulkKeys(load), () => put(), callers);
    await inTurn(500, () => range(revision), 16);
  },
  burst: () => atOnce(bulkKeys(load), () => put()),
  /** Under writes, so that it reads across several checkpoints. */
  backup: () => Promise.all([peer.backup(fs.createWriteStream(backupFile)), overwrite()]),
  async restore() {
    const { name, dataDir, cluster } = options;
    await restoreBackup(fs.createReadStream(backupFile), { name, dataDir, cluster: { id: cluster.id } });
  },
  async count() {
    assert.equal(await count(), keys);
  },
  async 'large delete'() {
    const { entries } = await peer.range({ prefix }, { limit: bulkKeys(load), keysOnly: true });
    assert.equal((await peer.delete({ gte: prefix, lte: entries.at(-1)!.key })).deleted, entries.length);
  },
  /** The lock is acquired after the jump, while all keys are due at once. */
  async expire() {
    skippedMs = ttlMs!;
    await sleep(1_000);
    await steps.lock();
    while ((await peer.range({ prefix }, { limit: 1 })).entries.length > 0) await sleep(1_000);
  },
};

process.once('uncaughtExceptionMonitor', () => console.error(logged.slice(-20).join('\n')));
process.once('disconnect', () => process.exit());
for await (const [step] of on(process, 'message') as AsyncIterable<[Step]>) {
  log({ step }, 'starting');
  await steps[step]();
  await lock?.kv.put('fenced', step);
  process.send!('done');
}
