import type { memberMetrics } from '@coterie/client';
import { newestFeatureLevel } from '@coterie/kv/commands';
import { freePorts } from '@coterie/examples/free-ports';
import type { Entry, PeerDiagnostics } from 'coterie';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import { clientOf, gatedMember } from '../../../client/test/proxied-cluster.js';
import { PeerCluster, type Build } from '../../../peer/test/e2e/processes/peer-cluster.js';
import { childFile, endProcesses, ProcessEnded, RemoteError } from '../../../peer/test/e2e/processes/peer-process.js';
import { until } from '@coterie/test-support/until';
import { WriteLedger, type Shown } from '../../../peer/test/e2e/processes/write-ledger.js';
import * as current from '../../src/index.js';
import { importInstalled, importRelease } from './import-release.js';
import { fixture, installRelease, lastRelease, releasesWithBuilds } from './released-build.mjs';

/** Written between two restarts at least. */
const writesBetween = 40;

let root: string;
beforeAll(() => {
  root = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-upgrade-'));
});
afterAll(() => fs.rmSync(root, { recursive: true, force: true }));
afterEach(async () => expect(await endProcesses()).toEqual([]));

/** Today's build, with the level held. */
const held = (featureLevelMax: number): Build => ({ options: { featureLevelMax } });

/** Reads what was acknowledged last, at any peer, as long as the cluster runs. */
class Reader {
  readonly faults: string[] = [];
  reads = 0;
  #stopping = false;
  readonly #reading: Promise<void>;

  constructor(cluster: PeerCluster, ledger: WriteLedger) {
    this.#reading = this.#run(cluster, ledger);
  }

  async stop(): Promise<void> {
    this.#stopping = true;
    await this.#reading;
  }

  async #run(cluster: PeerCluster, ledger: WriteLedger): Promise<void> {
    for (let n = 0; !this.#stopping; n++) {
      await sleep(5);
      const last = ledger.writes.findLast(({ state }) => state === 'acknowledged');
      const process = cluster.running.get(cluster.names[n % cluster.names.length]!);
      if (last === undefined || process === undefined) continue;
      try {
        const entry = await process.call<Entry | null>('get', last.key);
        this.reads++;
        if ((entry?.modRevision ?? 0) < last.revision)
          this.faults.push(`${last.key} of ${last.revision} reads ${JSON.stringify(entry)}`);
      } catch (error) {
        const closing =
          error instanceof ProcessEnded || (error instanceof RemoteError && error.message.includes('open'));
        const known = error instanceof RemoteError && ['ERR_CLOSED', 'ERR_TIMEOUT'].includes(error.code ?? '');
        if (!closing && !known) this.faults.push(String(error));
      }
    }
  }
}

/** A cluster whose members change their build one by one, under load. */
class Upgrade {
  readonly cluster: PeerCluster;
  readonly ledger = new WriteLedger();

  constructor(cluster: PeerCluster) {
    this.cluster = cluster;
  }

  /** As docs/operations/upgrading.md says: one member, then it is waited until that one has caught up and serves. */
  async restart(name: string, build: Build): Promise<void> {
    expect(await this.cluster.at(name).call('rebuilds'), name).toBe(0);
    const { exit } = await this.cluster.close(name);
    expect(await exit).toEqual({ code: 0, signal: null });
    await this.cluster.start(name, build);
    await this.cluster.ready([name]);
    const enough = this.ledger.acknowledged + writesBetween;
    await until('acknowledged writes', async () => (this.ledger.acknowledged >= enough ? true : undefined));
  }

  /** Every member has applied the same, whatever it runs, and the cluster is at this level. */
  async check(level: number): Promise<void> {
    await this.ledger.rest(async () => {
      const hashes = [...(await this.cluster.equalIndex()).values()];
      expect(hashes).toEqual(hashes.map(() => hashes[0]));
    });
    for (const name of this.cluster.names) {
      await until(`level ${level} at ${name}`, async () =>
        (await this.cluster.status(name)).featureLevel === level ? true : undefined,
      );
    }
  }
}

test.each(releasesWithBuilds)(
  'a cluster of %s is upgraded under load, downgraded and upgraded again',
  { timeout: 240_000 },
  async (release) => {
    const folder = path.join(root, release);
    installRelease(release, folder);
    const program = path.join(folder, path.basename(childFile));
    fs.copyFileSync(childFile, program);
    const was: Build = { command: [program, 'coterie'] };
    const { newestFeatureLevel: level } = JSON.parse(fs.readFileSync(fixture(release, 'manifest.json'), 'utf8'));

    await using cluster = await PeerCluster.of(['a', 'b', 'c']);
    const upgrade = new Upgrade(cluster);
    const { ledger } = upgrade;
    // Both builds bootstrap the cluster.
    const hold = held(level);
    await Promise.all([cluster.start('a', was), cluster.start('b', was), cluster.start('c', hold)]);
    await cluster.ready();
    expect(await cluster.at('a').call('build')).toContain(folder);
    expect(await cluster.at('c').call('build')).not.toContain(folder);
    ledger.start(cluster, 2, 10);
    const reader = new Reader(cluster, ledger);

    await upgrade.restart('a', hold);
    await upgrade.restart('b', hold);
    await upgrade.check(level);
    // Rolled back.
    for (const name of cluster.names) await upgrade.restart(name, was);
    await upgrade.check(level);

    // Upgraded again.
    await upgrade.restart('b', hold);
    await upgrade.check(level);
    await upgrade.restart('c', hold);
    await upgrade.restart('a', hold);
    await upgrade.check(level);
    // Released.
    for (const name of cluster.names) await upgrade.restart(name, {});
    await upgrade.check(newestFeatureLevel);
    // A release that has the newest level can be returned to even now.
    if (level === newestFeatureLevel) {
      for (const name of cluster.names) await upgrade.restart(name, was);
      await upgrade.check(level);
    }

    await reader.stop();
    await ledger.stop();
    expect(reader.faults).toEqual([]);
    expect(reader.reads).toBeGreaterThan(writesBetween);
    // Another member may have acknowledged the last writes before `a` has applied them.
    await cluster.equalIndex();
    const { revision } = (await cluster.at('a').call<PeerDiagnostics>('diagnostics')).stateHash;
    for (const name of cluster.names) {
      const history = await cluster.at(name).call<Shown[]>('history', revision);
      expect(ledger.compare(history, await cluster.at(name).call('entries', '')), name).toEqual([]);
      expect(await cluster.at(name).call('rebuilds'), name).toBe(0);
    }
  },
);

test('clients and workers of the last release lose no write in a rolling upgrade and its rollback', async () => {
  const folder = path.join(root, 'attached');
  const released = await importRelease(lastRelease, folder);
  const names = ['a', 'b', 'c'];
  const ports = await freePorts(names.length);
  const peers = Object.fromEntries(names.map((name, at) => [name, `ws://127.0.0.1:${ports[at]}`]));
  const common = { requestTimeoutMs: 60_000, logger: false } as const;
  const open = async (build: typeof released, name: string) => {
    // As in another process.
    Reflect.deleteProperty(globalThis, Symbol.for('coterie.shared-peers'));
    const place = { name, dataDir: path.join(folder, name), listen: { port: ports[names.indexOf(name)]! } };
    const kv = await build.openSharedPeer({ ...common, ...place, cluster: { id: 'x', peers }, featureLevelMax: 9 });
    onTestFinished(() => kv.close());
    return kv;
  };
  const hosts = new Map<string, Awaited<ReturnType<typeof open>>>();
  for (const name of names) hosts.set(name, await open(released, name));
  await using client = await released.connect({ ...common, urls: Object.values(peers), cluster: { id: 'x' } });

  let acknowledged = 0;
  /** Adds to a counter until the returned function is called. A repeated or lost write would show in its value. */
  const keepAdding = (kv: Pick<typeof client, 'add'>): (() => Promise<void>) => {
    const stop = new AbortController();
    const adding = (async () => {
      for (; !stop.signal.aborted; acknowledged++) await kv.add('n', 1).then(() => sleep(5));
    })();
    return () => (stop.abort(), adding);
  };
  const progress = (enough = acknowledged + writesBetween): Promise<unknown> =>
    until('acknowledged writes', async () => acknowledged >= enough || undefined);

  const stopClient = keepAdding(client);
  const workers = new Map<string, Awaited<ReturnType<typeof open>>>();
  const stops = [stopClient];
  for (const name of names) {
    await hosts.get(name)!.close();
    hosts.set(name, await open(current, name));
    await hosts.get(name)!.ready();
    workers.set(name, await open(released, name));
    stops.push(keepAdding(workers.get(name)!));
    await progress();
  }
  // The rollback: each old worker takes over from its new host.
  for (const name of names) {
    await hosts.get(name)!.close();
    await workers.get(name)!.ready();
    await progress();
  }
  await Promise.all(stops.map((stop) => stop()));
  for (const kv of [client, ...workers.values()]) expect((await kv.get('n'))?.value).toBe(String(acknowledged));
}, 240_000);

test('a client of the last release makes the calls for which it checks the capabilities of its member', async () => {
  const folder = path.join(root, 'capabilities');
  const released = await importRelease(lastRelease, folder);
  const old = await importInstalled<{ memberMetrics: typeof memberMetrics }>(folder, '@coterie/client');
  const client = await clientOf([await gatedMember()], released.connect);
  await client.put('k', 'v');
  const versions: unknown[] = [];
  for await (const { entry } of client.history('k')) versions.push(entry);
  expect(versions).toMatchObject([{ value: 'v' }]);
  expect(await old.memberMetrics(client)).toHaveProperty('metrics.coterie_feature_level');
  expect(await client.subscribers('c')).toEqual([]);
});

test('a rolling upgrade loses no write, and channels reach the members of both builds', async () => {
  const folder = path.join(root, 'channels');
  installRelease(lastRelease, folder);
  const program = path.join(folder, path.basename(childFile));
  fs.copyFileSync(childFile, program);
  await using cluster = await PeerCluster.of(['a', 'b', 'c']);
  const upgrade = new Upgrade(cluster);
  const { ledger } = upgrade;
  await Promise.all(cluster.names.map((name) => cluster.start(name, { command: [program, 'coterie'] })));
  await cluster.ready();
  ledger.start(cluster, 2, 10);
  const heardAt = (name: string) => cluster.at(name).call<(string | boolean)[]>('heard');
  const sent: string[] = [];
  const stop = new AbortController();
  const publish = async () => {
    while (!stop.signal.aborted) await cluster.at('a').call('publish', 'c', sent[sent.push(`${sent.length}`) - 1]);
  };

  for (const name of cluster.names) await cluster.at(name).call('subscribe', 'c');
  let publishing: Promise<void> | undefined;
  for (const name of cluster.names) {
    await upgrade.restart(name, {});
    await cluster.at(name).call('subscribe', 'c');
    publishing ??= publish();
    for (const member of cluster.names) {
      const earlier = sent.length;
      const isNew = (each: string | boolean) => typeof each === 'string' && Number(each) >= earlier;
      await until(`a new message at ${member}`, async () => (await heardAt(member)).find(isNew));
    }
  }
  await upgrade.check(newestFeatureLevel);
  stop.abort();
  await publishing;
  await ledger.stop();

  for (const name of cluster.names) {
    await until(`the last message at ${name}`, async () => (await heardAt(name)).includes(sent.at(-1)!) || undefined);
    const values = (await heardAt(name)).filter((each) => typeof each === 'string');
    expect(values, name).toEqual(name === 'a' ? sent : sent.slice(-values.length));
  }
  await cluster.equalIndex();
  const { revision } = (await cluster.at('a').call<PeerDiagnostics>('diagnostics')).stateHash;
  for (const name of cluster.names) {
    const history = await cluster.at(name).call<Shown[]>('history', revision);
    expect(ledger.compare(history, await cluster.at(name).call('entries', '')), name).toEqual([]);
  }
}, 240_000);
