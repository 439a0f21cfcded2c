import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { PeerCluster, type Build } from '../../../peer/test/e2e/processes/peer-cluster.js';
import { childFile, endProcesses } from '../../../peer/test/e2e/processes/peer-process.js';
import * as current from '../../src/index.js';
import { importRelease } from './import-release.js';
import { lastRelease } from './released-build.mjs';

const ttlMs = 3_600_000;

const eventually = (check: () => unknown): Promise<unknown> => vi.waitFor(check, { timeout: 60_000, interval: 50 });

afterEach(async () => expect(await endProcesses()).toEqual([]));

/** Counts on one key, and gives it a TTL or removes that after each addition. */
class Counter {
  rounds = 0;

  constructor(
    readonly kv: current.ExtendedKv,
    readonly key: string,
  ) {}

  async run(signal: AbortSignal): Promise<void> {
    const { kv, key } = this;
    for (; !signal.aborted; this.rounds++) {
      const expires = this.rounds % 2 === 0;
      await kv.add(key, 1);
      expect(await kv.expire(key, { ttlMs: expires ? ttlMs : Infinity })).toBe(true);
      const { value, version, lease } = (await kv.get(key))!;
      // The version shows a write that was lost or applied twice.
      expect([value, version, Boolean(lease)]).toEqual([`${this.rounds + 1}`, 2 * (this.rounds + 1), expires]);
      await sleep(5);
    }
  }
}

test('an upgrade and its rollback lose nothing under expire calls', { timeout: 240_000 }, async () => {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-expire-upgrade-'));
  onTestFinished(() => fs.rmSync(folder, { recursive: true, force: true }));
  const released = await importRelease(lastRelease, folder);
  const member = path.join(folder, path.basename(childFile));
  fs.copyFileSync(childFile, member);
  const was: Build = { command: [member, 'coterie'] };

  await using cluster = await PeerCluster.of(['a', 'b', 'c']);
  await Promise.all(cluster.names.map((name) => cluster.start(name, was)));
  await cluster.ready();
  const urls = Object.values(cluster.options('a').cluster.peers!);
  const options = { urls, cluster: { id: 'e2e' }, requestTimeoutMs: 60_000 };
  await using oldClient = await released.connect(options);
  await using newClient = await current.connect(options);
  const counters = [new Counter(oldClient, 'old'), new Counter(newClient, 'new')];

  const someRounds = async (): Promise<void> => {
    for (const [counter, before] of counters.map((each) => [each, each.rounds] as const))
      await eventually(() => expect(counter.rounds).toBeGreaterThan(before + 10));
  };
  const restartEach = async (build: Build): Promise<void> => {
    for (const name of cluster.names) {
      await someRounds();
      expect(await cluster.at(name).call('rebuilds'), name).toBe(0);
      expect(await (await cluster.close(name)).exit).toEqual({ code: 0, signal: null });
      await cluster.start(name, build);
      await cluster.ready([name]);
    }
    await someRounds();
  };
  const steps = async (): Promise<void> => {
    await restartEach({});
    await restartEach(was);
    await restartEach({});
  };
  const stop = new AbortController();
  await Promise.all([...counters.map((counter) => counter.run(stop.signal)), steps().finally(() => stop.abort())]);

  const hashes = [...(await cluster.equalIndex()).values()];
  expect(hashes).toEqual(hashes.map(() => hashes[0]));
  for (const name of cluster.names) expect(await cluster.at(name).call('rebuilds'), name).toBe(0);
});
