import { hasCode } from '@coterie/errors';
import { featureLevels, newestFeatureLevel } from '@coterie/kv/commands';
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
const releasedLevel = featureLevels.leasePages;

const eventually = (check: () => unknown): Promise<unknown> => vi.waitFor(check, { timeout: 60_000, interval: 50 });

afterEach(async () => expect(await endProcesses()).toEqual([]));

/** Counts on one key with `add` and `update`, and gives it a TTL or removes that after each round. */
class Counter {
  rounds = 0;

  constructor(
    readonly kv: current.Kv,
    readonly key: string,
  ) {}

  async run(signal: AbortSignal): Promise<void> {
    const { kv, key } = this;
    for (; !signal.aborted; this.rounds++) {
      const expires = this.rounds % 2 === 0;
      await kv.add(key, 1);
      await kv.update(key, (value) => String(Number(value) + 1));
      expect(await kv.expire(key, { ttlMs: expires ? ttlMs : Infinity })).toBe(true);
      const { value, version, lease } = (await kv.get(key))!;
      // The version shows a write that was lost or applied twice.
      expect([value, version, Boolean(lease)]).toEqual([`${2 * (this.rounds + 1)}`, 3 * (this.rounds + 1), expires]);
      await sleep(5);
    }
  }
}

/** Adds 2 per round to a key that other processes write too, so that `expire` and `update` lose races. */
class SharedCounter extends Counter {
  override async run(signal: AbortSignal): Promise<void> {
    const { kv, key } = this;
    for (; !signal.aborted; this.rounds++) {
      await kv.add(key, 1);
      await kv.expire(key, { ttlMs }).catch((error: unknown) => {
        if (!hasCode(error, 'ERR_CONFLICT')) throw error;
      });
      await kv.update(key, (value) => String(Number(value) + 1), { maxAttempts: 1_000 });
      await sleep(5);
    }
  }
}

/** Both changes of level 10 are in effect, or neither is. */
async function expectCounterRules(kv: current.Kv, key: string, level: number): Promise<void> {
  await kv.add(key, -1);
  await kv.add(key, 2, { ttlMs });
  expect((await kv.ttl(key)) === Infinity, 'a refunded counter stays permanent').toBe(level === releasedLevel);
  const restart = () => kv.add(key, 1, { ttlMs: 2 * ttlMs, restartTtl: true });
  if (level === releasedLevel) {
    await expect(restart()).rejects.toMatchObject({ code: 'ERR_FEATURE_LEVEL', outcome: 'not-applied' });
    expect((await kv.get(key))?.value).toBe('1');
  } else {
    await eventually(async () => expect(await restart()).toMatchObject({ value: 2, remainingMs: 2 * ttlMs }));
  }
}

test('an upgrade and its rollback lose nothing under add, expire and update', { timeout: 240_000 }, async () => {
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
  const sharing = [oldClient, newClient].map((client) => new SharedCounter(client, 'shared'));
  const counters = [new Counter(oldClient, 'old'), new Counter(newClient, 'new'), ...sharing];

  const someRounds = async (): Promise<void> => {
    for (const [counter, before] of counters.map((each) => [each, each.rounds] as const))
      await eventually(() => expect(counter.rounds).toBeGreaterThan(before + 10));
  };
  let checks = 0;
  const restartEach = async (build: Build, level: number): Promise<void> => {
    for (const name of cluster.names) {
      await someRounds();
      await expectCounterRules(newClient, `refunded/${checks++}`, releasedLevel);
      expect(await cluster.at(name).call('rebuilds'), name).toBe(0);
      expect(await (await cluster.close(name)).exit).toEqual({ code: 0, signal: null });
      await cluster.start(name, build);
      await cluster.ready([name]);
    }
    for (const name of cluster.names)
      await eventually(async () => expect((await cluster.status(name)).featureLevel, name).toBe(level));
    await someRounds();
  };
  const steps = async (): Promise<void> => {
    await restartEach({ options: { featureLevelMax: releasedLevel } }, releasedLevel);
    await restartEach(was, releasedLevel);
    await restartEach({}, newestFeatureLevel);
    await expectCounterRules(newClient, 'refunded/last', newestFeatureLevel);
  };
  const stop = new AbortController();
  await Promise.all([...counters.map((counter) => counter.run(stop.signal)), steps().finally(() => stop.abort())]);

  const rounds = sharing.reduce((sum, counter) => sum + counter.rounds, 0);
  expect((await oldClient.get('shared'))?.value).toBe(String(2 * rounds));
  const hashes = [...(await cluster.equalIndex()).values()];
  expect(hashes).toEqual(hashes.map(() => hashes[0]));
  for (const name of cluster.names) expect(await cluster.at(name).call('rebuilds'), name).toBe(0);
});
