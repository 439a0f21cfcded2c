import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { freePort } from '@coterie/examples/free-ports';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createLocks, createSingletons, openSharedPeer, type SharedPeer, type SharedPeerOptions } from 'coterie';
import type { Hosting } from '../src/hosting.js';
import { failure, solo, temporaryFolder } from '../../coterie/test/thread/threaded.js';
import { hostOptions, secret } from './hosts.js';

const unix = process.platform !== 'win32';
const patient = { timeout: 20_000, interval: 10 };
const nothing = (): void => undefined;
const logger = { debug: nothing, info: nothing, warn: nothing, error: nothing };

async function open(options: Partial<SharedPeerOptions>): Promise<SharedPeer> {
  const shared = await openSharedPeer({ ...solo, logger, ...options } as SharedPeerOptions);
  onTestFinished(() => shared.close());
  return shared;
}

it('a takeover completes a write before many watches resume, and creates no error for each of them', async () => {
  const dataDir = temporaryFolder();
  const host = await open({ dataDir });
  Reflect.deleteProperty(globalThis, Symbol.for('coterie.shared-peers'));
  const survivor = await open({ dataDir });
  const count = 2_000;
  const seen: string[] = [];
  // Equal watches would share one stream.
  const follow = async (n: number): Promise<void> => {
    for await (const { events } of survivor.watch({ gte: 'k', lt: `k${n}` }))
      for (const event of events) if (event.type === 'put') seen.push(event.entry.value);
  };
  for (let n = 0; n < count; n++) follow(n).catch(nothing);
  await survivor.put('k', 'before');
  await vi.waitFor(() => expect(seen).toHaveLength(count), patient);
  // Every error that is created sets its name.
  const defined = vi.spyOn(Object, 'defineProperty');
  onTestFinished(() => defined.mockRestore());
  await host.close();
  await survivor.put('k', 'after');
  await survivor.get('k');
  const resumed = seen.length - count;
  const errors = new Set(defined.mock.calls.map(([target]) => target).filter((target) => target instanceof Error));
  defined.mockRestore();
  // The old host refuses the watches that reach it while it closes.
  expect([...errors].filter(({ message }) => message !== 'the peer is closed').length).toBeLessThan(count / 4);
  expect(resumed).toBeLessThan(count);
  await vi.waitFor(() => expect(seen.slice(count)).toEqual(Array(count).fill('after')), patient);
});

it('a further open does not sync the disk', async () => {
  const dataDir = temporaryFolder();
  await (await open({ dataDir })).put('k', 'v');
  const sync = vi.spyOn(fs, 'fsyncSync');
  syncBuiltinESMExports();
  onTestFinished(() => {
    sync.mockRestore();
    syncBuiltinESMExports();
  });
  await open({ dataDir });
  expect(sync).not.toHaveBeenCalled();
});

it.runIf(unix)('the first lock works after an open has replaced a deleted directory', async () => {
  const dataDir = temporaryFolder();
  const old = await open({ dataDir });
  await createLocks(old).mutex('old').acquire();
  fs.rmSync(dataDir, { recursive: true });
  await vi.waitFor(() => expect(old.peer).toBeUndefined(), patient);
  await vi.waitFor(() => failure(old.get('k', { timeoutMs: 2_500 })), patient);
  const mutex = createLocks(await open({ dataDir })).mutex('new');
  await expect(mutex.run((lock) => lock.kv.put('k', 'v'))).resolves.toMatchObject({ ok: true });
});

it('drops a connection that keeps sending without authenticating', async () => {
  const dataDir = temporaryFolder();
  await open({ dataDir });
  const { address } = JSON.parse(fs.readFileSync(path.join(dataDir, 'SOCKET'), 'utf8')) as { address: string };
  const socket = net.connect(unix ? path.resolve(dataDir, address) : address).on('error', nothing);
  await once(socket.resume(), 'connect');
  socket.write('GET / HTTP/1.1\r\nx: ');
  const timer = setInterval(() => socket.write('a'), 500);
  onTestFinished(() => clearInterval(timer));
  await vi.waitFor(() => expect(socket.destroyed).toBe(true), { timeout: 12_000 });
}, 30_000);

it('a write explains that an empty member is still waiting to join', async () => {
  const listen = { host: '127.0.0.1', port: await freePort() };
  const cluster = { id: 'shop', join: [`ws://127.0.0.1:${await freePort()}`] };
  const shared = await open({ dataDir: temporaryFolder(), listen, cluster });
  await expect(shared.put('k', 'v', { timeoutMs: 1_000 })).rejects.toMatchObject({
    code: 'ERR_NO_LEADER',
    message: expect.stringContaining('has not joined a cluster yet'),
  });
});

it('a further open does not undo unref()', async () => {
  const program = `
    const { openSharedPeer } = await import('${new URL('../../coterie/dist/index.js', import.meta.url).href}');
    const getKv = () => openSharedPeer(${JSON.stringify({ ...solo, dataDir: temporaryFolder() })});
    (await getKv()).unref();
    await (await getKv()).put('k', 'v');
    setTimeout(() => process.exit(1), 3000).unref();`;
  expect(await once(spawn(process.execPath, ['--input-type=module', '-e', program]), 'exit')).toEqual([0, null]);
});

it.runIf(unix)('every open replaces a deleted directory, however often', { timeout: 60_000 }, async () => {
  const dataDir = temporaryFolder();
  for (let round = 0; round < 8; round++) {
    const shared = await open({ dataDir });
    expect(shared.peer).toBeDefined();
    await shared.put('k', 'v');
    if (round < 7) fs.rmSync(dataDir, { recursive: true });
  }
});

it('a member of a larger cluster does not wait for overdue leases', { timeout: 60_000 }, async () => {
  const hosts = await hostOptions(3);
  const all = await Promise.all(hosts.map(open));
  await Promise.all(all.map((each) => each.put('k', 'v')));
  await Promise.all(all.map((each) => each.close()));
  let fastestMs = Infinity;
  for (const options of hosts) {
    const sinceMs = performance.now();
    const alone = await open(options);
    fastestMs = Math.min(fastestMs, performance.now() - sinceMs);
    await alone.close();
    if (fastestMs < 2_000) break;
  }
  expect(fastestMs).toBeLessThan(2_000);
});

it('a takeover finds relative TLS files and a relative worker file after process.chdir', async () => {
  const dataDir = temporaryFolder();
  const packages = fileURLToPath(new URL('../..', import.meta.url));
  const fixtures = 'transport-ws/test/fixtures';
  const tls = { certFile: `${fixtures}/n1.crt`, keyFile: `${fixtures}/n1.key`, caFile: `${fixtures}/ca.crt` };
  const port = await freePort();
  const options = {
    ...{ name: 'n1', dataDir, cluster: { id: 'x', secret, peers: { n1: `wss://127.0.0.1:${port}` } } },
    ...{ listen: { host: '127.0.0.1', port, tls }, thread: { workerFile: 'coterie/dist/engine-worker.js' } },
  };
  const program = `
    const { openSharedPeer } = await import('${new URL('../../coterie/dist/index.js', import.meta.url).href}');
    const options = ${JSON.stringify(options)};
    const host = await openSharedPeer(options);
    delete globalThis[Symbol.for('coterie.shared-peers')];
    const survivor = await openSharedPeer(options);
    process.chdir('..');
    await host.close();
    await survivor.put('k', 'v');
    await survivor.close();`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], { cwd: packages, stdio: 'inherit' });
  expect(await once(child, 'exit')).toEqual([0, null]);
}, 60_000);

it.runIf(unix)('only one open waits after the lock file was briefly absent', { timeout: 30_000 }, async () => {
  const dataDir = temporaryFolder();
  await open({ dataDir });
  Reflect.deleteProperty(globalThis, Symbol.for('coterie.shared-peers'));
  await open({ dataDir });
  // Without an await in between, only the attached process sees the file missing.
  const all = Reflect.get(globalThis, Symbol.for('coterie.shared-peers')) as Map<string, { hosting: Hosting }>;
  const real = fs.realpathSync(dataDir);
  fs.renameSync(path.join(real, 'lock'), path.join(real, 'moved'));
  const waited = all.get(real)!.hosting.reopen({ ...solo, dataDir: real });
  fs.renameSync(path.join(real, 'moved'), path.join(real, 'lock'));
  await waited;
  const sinceMs = performance.now();
  await open({ dataDir });
  expect(performance.now() - sinceMs).toBeLessThan(5_000);
});

it('a singleton replaces its older candidate, whose handle can still call', async () => {
  const dataDir = temporaryFolder();
  const load = async (version: number, name = 'seats') =>
    createSingletons(await open({ dataDir })).singleton(name, { version: () => version });
  const [other, older] = [await load(0, 'other'), await load(1)];
  expect(await older.call('version')).toBe(1);
  const newer = await load(2);
  await vi.waitFor(async () => expect(await newer.call('version')).toBe(2), { timeout: 4_000 });
  expect([await older.call('version'), await other.call('version')]).toEqual([2, 0]);
});
