import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { freePort } from '@coterie/examples/free-ports';
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import * as current from '../../src/index.js';
import { importRelease, type Build } from './import-release.js';
import { lastRelease } from './released-build.mjs';

const patience = { timeout: 15_000, interval: 20 };
const cluster = { id: 'replaced' };

let root: string;
let released: Build;
const opened: { close(): unknown }[] = [];

beforeAll(async () => {
  root = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-replaced-'));
  released = await importRelease(lastRelease, root);
});
afterEach(async () => {
  for (const each of opened.splice(0).reverse()) await each.close();
});
afterAll(() => fs.rmSync(root, { recursive: true, force: true }));

/** A cluster of one peer at a fixed address, whose history can be replaced. */
class Site {
  readonly dir = fs.mkdtempSync(path.join(root, 'site-'));
  readonly port: number;
  peer!: current.Peer;
  #starts = 0;

  constructor(port: number) {
    this.port = port;
    opened.push({ close: () => this.peer.close() });
  }

  static async open(): Promise<Site> {
    const site = new Site(await freePort());
    await site.#start(site.#options());
    return site;
  }

  async connect(build: Build): Promise<current.Client> {
    const client = await build.connect({ urls: [`ws://127.0.0.1:${this.port}`], cluster });
    opened.push(client);
    return client;
  }

  /** Takes a backup, and a copy of the data directory such as a lagging survivor would have. */
  async save(): Promise<void> {
    await this.peer.backup(fs.createWriteStream(path.join(this.dir, 'backup')));
    await this.peer.close();
    const options = this.#options();
    fs.cpSync(options.dataDir, path.join(this.dir, 'survivor'), { recursive: true });
    await this.#start(options);
  }

  async replace(how: How): Promise<void> {
    await this.peer.close();
    this.#starts++;
    const options = this.#options();
    if (how === 'restore') await current.restoreBackup(fs.createReadStream(path.join(this.dir, 'backup')), options);
    if (how === 'forced recovery') {
      fs.cpSync(path.join(this.dir, 'survivor'), options.dataDir, { recursive: true });
      await current.recoverCluster({ dataDir: options.dataDir });
    }
    await this.#start(options);
  }

  #options() {
    const dataDir = path.join(this.dir, `data-${this.#starts}`);
    return { name: 'a', dataDir, cluster: { ...cluster, peers: { a: `ws://127.0.0.1:${this.port}` } } };
  }

  async #start(options: current.PeerOptions): Promise<void> {
    this.peer = await current.openPeer({ ...options, listen: { port: this.port } });
    await this.peer.ready();
  }
}

const ways = ['restore', 'forced recovery', 'bootstrap'] as const;
type How = (typeof ways)[number];

/** Collects the items of an iteration in the background, and the error that ends it. */
function collect<T>(items: AsyncIterable<T>): { readonly seen: T[]; error?: unknown } {
  const collected: { readonly seen: T[]; error?: unknown } = { seen: [] };
  void (async () => {
    for await (const item of items) collected.seen.push(item);
  })().catch((error: unknown) => (collected.error = error));
  return collected;
}

const lost = { code: 'ERR_LEASE_NOT_FOUND' };

describe.each(ways)('after a %s', (how) => {
  test('a client loses its leases and locks, its watches fail, and new calls succeed', async () => {
    const site = await Site.open();
    const client = await site.connect(current);
    const saved = await client.lease({ ttlMs: 600_000 });
    await site.save();
    const named = await client.lease({ id: 7, ttlMs: 600_000, keepAlive: false });
    const lock = await current.createLocks(client, { ttlMs: 600_000 }).mutex('m').acquire();
    const watch = client.watch('k');
    await watch.ready;
    const changes = collect(watch);
    for (let n = 0; n < 20; n++) await client.put('k', 'old');

    await site.replace(how);
    await site.peer.lease({ ttlMs: 600_000 });
    const theirs = await site.peer.lease({ id: 7, ttlMs: 600_000 });
    await vi.waitUntil(() => changes.error, patience);
    expect(changes.error).toMatchObject({
      code: how === 'bootstrap' ? 'ERR_FUTURE_REVISION' : 'ERR_COMPACTED',
      message: expect.stringContaining('history was replaced') as string,
    });
    expect([saved.held, named.held, lock.signal.aborted]).toEqual([false, false, true]);
    await expect(named.revoke()).rejects.toMatchObject(lost);
    await theirs.renew();
    expect(await client.get('k', { consistency: 'serializable' })).toBeUndefined();
    expect(await client.add('n', 1)).toMatchObject({ value: 1 });
    const next = await current.createLocks(client).mutex('m').acquire();
    if (how !== 'bootstrap') expect(next.token).toBeGreaterThan(lock.token);
  });

  test("a client of the last release cannot renew or revoke any of the new history's leases", async () => {
    const site = await Site.open();
    const old = await site.connect(released);
    const grant = (kv: current.Kv) => kv.lease({ ttlMs: 600_000, keepAlive: false });
    const held = [await grant(old), await grant(old)];
    await site.save();
    held.push(await grant(old), await grant(old));

    await site.replace(how);
    const other = await site.connect(released);
    for (const kv of [other, site.peer, other, site.peer]) await grant(kv);
    const ids = async (): Promise<number[]> => (await site.peer.leases()).map(({ id }) => id);
    const before = await ids();
    expect(before).toHaveLength(how === 'bootstrap' ? 4 : 6);
    // A write that is sent before the client learns that its session is gone may fail.
    await vi.waitFor(() => old.put('k', 'new'), patience);
    for (const lease of [held[0]!, held[2]!]) await expect(lease.renew()).rejects.toMatchObject(lost);
    for (const lease of [held[1]!, held[3]!]) await expect(lease.revoke()).rejects.toMatchObject(lost);
    await old.close();
    expect(await ids()).toEqual(before);
  });

  test("a client's election, registry, cron job and configuration recover", async () => {
    const site = await Site.open();
    const client = await site.connect(current);
    await site.save();
    const options = { ttlMs: 600_000 };
    const stop = new AbortController();
    opened.push({ close: () => stop.abort() });
    const election = current.createElections(client, options).election('e');
    const leaders = collect(election.observe());
    const tokens: number[] = [];
    const lead = async ({ token, signal }: { token: number; signal: AbortSignal }): Promise<void> => {
      tokens.push(token);
      await new Promise((resolve) => signal.addEventListener('abort', resolve));
    };
    void election.runWhileLeader(lead, { signal: stop.signal });
    const registry = current.createRegistry(client, options);
    await registry.register({ name: 'api', id: 'kept', address: '127.0.0.1', port: 1 });
    const instances = collect(registry.service('api').watch());
    const job = await current.createCron(client, options).schedule('tick', '* * * * * *', () => undefined);
    const runs = collect(job.runs());
    const settings = (kv: current.Kv) => current.createConfig(kv).namespace<{ from: string }>('settings');
    await (await settings(client).draft()).set('from', 'old').publish({ author: 'ann' });
    const config = await settings(client).client();
    await vi.waitUntil(() => tokens.length === 1 && runs.seen.length > 0 && instances.seen.length > 0, patience);

    await site.replace(how);
    const ran = runs.seen.length;
    await current.createRegistry(site.peer).register({ name: 'api', id: 'new', address: '127.0.0.1', port: 2 });
    await (await settings(site.peer).draft()).set('from', 'new').publish({ author: 'ann' });
    await vi.waitFor(() => {
      expect(config.get('from', 'none')).toBe('new');
      expect([leaders.error, instances.error, runs.error]).toEqual([undefined, undefined, undefined]);
      expect(tokens).toHaveLength(2);
      expect(leaders.seen.at(-1)).toMatchObject({ token: tokens[1] });
      expect(
        instances.seen
          .at(-1)
          ?.map(({ id }) => id)
          .sort(),
      ).toEqual(['kept', 'new']);
      expect(runs.seen.length).toBeGreaterThan(ran + 1);
    }, patience);
  });
});

test.each(['restore', 'forced recovery'] as const)('a second %s from the same state is detected too', async (how) => {
  const site = await Site.open();
  await site.save();
  await site.replace(how);
  const [client, old] = [await site.connect(current), await site.connect(released)];
  const stale = await old.lease({ id: 7, ttlMs: 600_000 });
  const lease = await client.lease({ ttlMs: 600_000 });

  await site.replace(how);
  const theirs = await site.peer.lease({ id: 7, ttlMs: 600_000 });
  // Without a call, a watch or a renewal that is due.
  await vi.waitUntil(() => lease.signal.aborted, patience);
  await vi.waitFor(() => old.put('k', 'new'), patience);
  await expect(stale.revoke()).rejects.toMatchObject(lost);
  await theirs.renew();
});

test('writes that wait during a restore fail if they refer to the old history, and are applied otherwise', async () => {
  const site = await Site.open();
  const client = await site.connect(current);
  const { revision } = await client.put('k', 'saved');
  const lease = await client.lease({ ttlMs: 600_000 });
  await site.save();
  await site.peer.close();
  await expect(client.status({ timeoutMs: 100 })).rejects.toMatchObject({ code: 'ERR_NO_LEADER' });
  const writes = Promise.allSettled([
    client.put('leased', 'v', { lease }),
    client.put('k', 'changed', { ifRevision: revision }),
    client.add('n', 1),
  ]);
  await site.replace('restore');
  const refused = { status: 'rejected', reason: { code: 'ERR_SESSION_EXPIRED', outcome: 'not-applied' } };
  expect(await writes).toMatchObject([refused, refused, { status: 'fulfilled', value: { value: 1 } }]);
});

test('a peer of the last release that joins a recovered member gets the same state', async () => {
  const ports = { a: await freePort(), b: await freePort() };
  const peers = { a: `ws://127.0.0.1:${ports.a}`, b: `ws://127.0.0.1:${ports.b}` };
  const open = async (build: Build, name: 'a' | 'b', dir: string): Promise<current.Peer> => {
    const where = { dataDir: path.join(root, dir), listen: { port: ports[name] } };
    const peer = await build.openPeer({ name, ...where, cluster: { ...cluster, peers }, featureLevelMax: 9 });
    opened.push(peer);
    return peer;
  };
  const before = [await open(released, 'a', 'a'), await open(released, 'b', 'b')];
  const { id } = await before[0]!.lease({ ttlMs: 600_000, keepAlive: false });
  for (const peer of before) await peer.close();
  await current.recoverCluster({ dataDir: path.join(root, 'a') });
  const survivor = await open(current, 'a', 'a');
  const joiner = await open(released, 'b', 'b-empty');
  await joiner.ready({ timeoutMs: patience.timeout });
  // Each member applies the revocation only if it has the generation that the handle names.
  await (await survivor.attachLease(id)).revoke();
  expect([await survivor.leases(), await joiner.leases()]).toEqual([[], []]);
});
