import type { Logger } from '@coterie/kv';
import { fork, spawn } from 'node:child_process';
import fs from 'node:fs';
import http from 'node:http';
import net from 'node:net';
import path from 'node:path';
import { once } from 'node:events';
import type { Worker } from 'node:worker_threads';
import { Certificates } from '@coterie/examples/certificates';
import { freePorts } from '@coterie/examples/free-ports';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { createCron, createLocks, openPeer, openSharedPeer } from 'coterie';
import type { Peer, SharedPeer, SharedPeerOptions } from 'coterie';
import { failure, solo, temporaryFolder } from '../../coterie/test/thread/threaded.js';
import { workerFile } from './hosts.js';

const unix = process.platform !== 'win32';
const patient = { timeout: 20_000, interval: 10 };

async function open(options: Partial<SharedPeerOptions>): Promise<SharedPeer> {
  const shared = await openSharedPeer({ ...solo, ...options } as SharedPeerOptions);
  onTestFinished(() => shared.close());
  return shared;
}

/** Opens a handle that shares nothing with the earlier ones of this process. */
async function openAsAnotherProcess(options: Partial<SharedPeerOptions>): Promise<SharedPeer> {
  Reflect.deleteProperty(globalThis, Symbol.for('coterie.shared-peers'));
  return open(options);
}

function endpointOf(dataDir: string): { address: string; token: string } {
  return JSON.parse(fs.readFileSync(path.join(dataDir, 'SOCKET'), 'utf8'));
}

function recordingLogger(): { lines: string[]; logger: Logger } {
  const lines: string[] = [];
  const log = (fields: object, message?: string): void => void lines.push(`${message} ${JSON.stringify(fields)}`);
  return { lines, logger: { debug: () => undefined, info: () => undefined, warn: log, error: log } };
}

describe('openSharedPeer', () => {
  it('logs no failure at a clean close', async () => {
    const { lines, logger } = recordingLogger();
    const shared = await open({ dataDir: temporaryFolder(), logger: { ...logger, debug: logger.warn.bind(logger) } });
    await shared.put('k', 'v');
    await shared.close();
    expect(lines.filter((line) => line.includes('failed'))).toEqual([]);
  });

  it('keeps writes, watches and locks across a takeover, and runs the hook of each host', async () => {
    const dataDir = temporaryFolder();
    const hosted: Peer[] = [];
    const options = { dataDir, onHost: (peer: Peer) => hosted.push(peer) };
    const first = await open(options);
    const second = await openAsAnotherProcess(options);
    expect([first.peer === hosted[0], second.peer]).toEqual([true, undefined]);
    expect((await second.members.list()).map(({ name }) => name)).toEqual(['a']);
    const lock = await createLocks(second).mutex('job').acquire();
    await second.metrics();
    const watch = second.watch('n');
    await second.put('n', '0');
    const closed = first.close();
    for (let n = 1; n <= 30; n++) await second.put('n', String(n));
    await closed;
    await second.put('n', '31');
    expect([first.peer, second.peer === hosted[1], lock.held]).toEqual([undefined, true, true]);
    // The new host counts from zero.
    await createLocks(second).mutex('next').acquire();
    const waits = JSON.stringify((await second.peer!.metrics()).metrics.coterie_lock_waits_total);
    expect(waits).toMatch(/"kind":"mutex","result":"ok"},"value":1/);
    const seen: string[] = [];
    for await (const { events } of watch) {
      seen.push(...events.flatMap((event) => (event.type === 'put' ? [event.entry.value] : [])));
      if (seen.at(-1) === '31') break;
    }
    expect(seen).toEqual(Array.from({ length: 32 }, (_, n) => String(n)));
    expect(await second.status()).toMatchObject({ name: 'a', state: 'ready' });
  });

  it('names each invalid or unshareable option in its error, before it creates any file', async () => {
    const dataDir = path.join(temporaryFolder(), 'data');
    const cluster = { id: 'x', peers: { a: 'ws://127.0.0.1:1' } };
    const refused: [Record<string, unknown>, string][] = [
      [{}, 'dataDir'],
      [{ dataDir, cluster, listen: { server: http.createServer(), path: '/raft' } }, 'listen.server'],
      [{ dataDir, cluster, transport: { start: () => undefined } }, 'transport'],
      [{ dataDir, onHost: 1 }, 'onHost'],
      [{ dataDir, openTimeoutMs: NaN }, 'openTimeoutMs'],
      [{ dataDir, heartbeatMs: -1 }, 'heartbeatMs'],
    ];
    for (const [options, argument] of refused)
      expect(await failure(open(options))).toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument });
    expect(fs.existsSync(dataDir)).toBe(false);
  });

  it('refuses another name or cluster id, and does not remember the failure', async () => {
    const dataDir = temporaryFolder();
    const others = [{ name: 'b' }, { cluster: { id: 'y', solo: true } }] as const;
    const mismatch = { code: 'ERR_DATA_DIR_MISMATCH' };
    const host = await open({ dataDir });
    for (const opening of [open, openAsAnotherProcess])
      for (const other of others) expect(await failure(opening({ dataDir, ...other }))).toMatchObject(mismatch);
    await host.close();
    for (const other of others) expect(await failure(open({ dataDir, ...other }))).toMatchObject(mismatch);
    expect((await open({ dataDir })).peer).toBeDefined();
  });

  it('hands over to the newest process, whose options then apply', async () => {
    const dataDir = temporaryFolder();
    const host = await open({ dataDir });
    const older = await openAsAnotherProcess({ dataDir, limits: { valueBytes: 1_000 } });
    const newest = await openAsAnotherProcess({ dataDir, zone: 'new' });
    await host.close();
    expect((await older.members.list()).length).toBe(1);
    expect([older.peer, newest.peer?.name]).toEqual([undefined, 'a']);
    expect(await failure(older.put('k', 'x'.repeat(1_001)))).toMatchObject({ code: 'ERR_TOO_LARGE' });
  });

  it('stays attached if it cannot open the directory, and names the cause while no process can', async () => {
    const dataDir = temporaryFolder();
    const taken = net.createServer().listen(0, '127.0.0.1');
    await once(taken, 'listening');
    onTestFinished(() => void taken.close());
    const { port } = taken.address() as net.AddressInfo;
    const { lines, logger } = recordingLogger();
    const host = await open({ dataDir });
    const able = await openAsAnotherProcess({ dataDir });
    const cluster = { id: 'x', peers: { a: `ws://127.0.0.1:${port}` } };
    const unable = await openAsAnotherProcess({ dataDir, logger, cluster, listen: { port } });
    await host.close();
    await unable.put('k', 'v');
    expect([unable.peer, able.peer?.name]).toEqual([undefined, 'a']);
    expect(lines.join()).toMatch(/cannot host the shared peer.*cannot listen/);
    await able.close();
    expect((await failure(unable.get('k', { timeoutMs: 2_500 }))).message).toContain('cannot listen');
    taken.close();
    expect((await unable.get('k'))?.value).toBe('v');
  });

  it("keeps a crashed host's HOLDER file for the next host if its own open fails", async () => {
    const dataDir = temporaryFolder();
    const holder = path.join(dataDir, 'HOLDER');
    await (await open({ dataDir })).close();
    await failure(open({ dataDir, name: 'b' }));
    expect(fs.existsSync(holder)).toBe(false);
    fs.writeFileSync(holder, '{}');
    await failure(open({ dataDir, name: 'b' }));
    expect(fs.existsSync(holder)).toBe(true);
    await (await open({ dataDir })).close();
    expect(fs.existsSync(holder)).toBe(false);
  });

  it('waits up to openTimeoutMs for a directory that a plain openPeer holds', async () => {
    const dataDir = temporaryFolder();
    const holder = await openPeer({ ...solo, dataDir });
    await holder.put('k', 'v');
    // A host that is still starting looks the same: it has the lock, and no socket.
    expect(await failure(open({ dataDir, openTimeoutMs: 50 }))).toMatchObject({
      code: 'ERR_DATA_DIR_IN_USE',
      message: expect.stringContaining('expired keys, raise openTimeoutMs') as unknown,
    });
    const opening = open({ dataDir });
    await holder.put('k', 'w');
    await holder.close();
    expect((await (await opening).get('k'))?.value).toBe('w');
  });

  it('reports a lock as lost if a takeover outlasts its TTL, and frees it afterwards', async () => {
    const dataDir = temporaryFolder();
    const shared = await open({ dataDir });
    const locks = createLocks(shared, { ttlMs: 500 });
    const lock = await locks.mutex('job').acquire();
    await shared.peer!.close();
    const holder = await openPeer({ ...solo, dataDir });
    await vi.waitFor(() => expect(lock.signal.aborted).toBe(true), patient);
    await holder.close();
    expect((await locks.mutex('job').acquire()).token).toBeGreaterThan(lock.token);
  });

  it('closes when all processes close at once, and frees the directory', async () => {
    const dataDir = temporaryFolder();
    const all: SharedPeer[] = [];
    for (let at = 0; at < 3; at++) all.push(await openAsAnotherProcess({ dataDir }));
    for (const [at, shared] of all.entries()) await createLocks(shared).mutex(`lock-${at}`).acquire();
    await Promise.all(all.map((shared) => shared.close()));
    expect(fs.readdirSync(dataDir).filter((name) => name.endsWith('.sock'))).toEqual([]);
    await using peer = await openPeer({ ...solo, dataDir });
    expect((await peer.range({ all: true })).entries).toEqual([]);
  });

  it('reopens a peer that has failed', async () => {
    const { lines, logger } = recordingLogger();
    const started = once(process, 'worker');
    const shared = await open({ dataDir: temporaryFolder(), logger, thread: true });
    await shared.put('k', 'v');
    await ((await started)[0] as Worker).terminate();
    expect((await shared.get('k'))?.value).toBe('v');
    expect(lines.join()).toContain("the engine's thread has died");
  });

  it('logs an error of the hook, and keeps hosting', async () => {
    const { lines, logger } = recordingLogger();
    const shared = await open({ dataDir: temporaryFolder(), logger, onHost: () => Promise.reject(new Error('no')) });
    await shared.put('k', 'v');
    expect(lines).toEqual(['onHost failed {"error":"Error: no"}']);
  });
});

describe('in a cluster', () => {
  it.skipIf(lacks('openssl'))(
    'fails over to members with certificates for their names after the local member has left',
    async () => {
      const folder = temporaryFolder();
      const ports = await freePorts(3);
      const peers = Object.fromEntries(ports.map((port, at) => ['abc'[at]!, `wss://127.0.0.1:${port}`]));
      const certificates = await Certificates.make(
        folder,
        new Map(Object.keys(peers).map((name) => [name, '192.0.2.1'])),
      );
      const [a, b] = await Promise.all(
        Object.keys(peers).map((name, at) => {
          const listen = { port: ports[at]!, tls: certificates.filesOf(name) };
          return open({ name, dataDir: path.join(folder, name), listen, cluster: { id: 'x', peers } });
        }),
      );
      await a!.put('k', 'v');
      await a!.peer!.leave();
      await vi.waitFor(() => expect(a!.peer?.status().state).toBe('removed'), patient);
      await a!.put('k', 'w');
      expect([(await a!.status()).name === 'a', (await b!.get('k'))?.value]).toEqual([false, 'w']);
    },
  );
});

describe('the local socket', () => {
  it.runIf(unix)('and its token are for the owner only, and a stale socket is removed', async () => {
    const dataDir = temporaryFolder();
    await (await open({ dataDir })).close();
    const stale = path.resolve(dataDir, endpointOf(dataDir).address);
    fs.writeFileSync(stale, '');
    await open({ dataDir });
    const files = ['SOCKET', endpointOf(dataDir).address].map((name) => path.resolve(dataDir, name));
    expect(files.map((file) => fs.statSync(file).mode & 0o777)).toEqual([0o600, 0o600]);
    expect(fs.existsSync(stale)).toBe(false);
  });

  it('refuses a process with another token', async () => {
    const dataDir = temporaryFolder();
    await open({ dataDir });
    fs.writeFileSync(path.join(dataDir, 'SOCKET'), JSON.stringify({ ...endpointOf(dataDir), token: '0'.repeat(64) }));
    const error = await failure(openAsAnotherProcess({ dataDir, openTimeoutMs: 1 }));
    expect(error.message).toContain('the token differs');
  });

  it('drops a connection that does not authenticate in time, and keeps an idle authenticated one', async () => {
    const dataDir = temporaryFolder();
    const debug = vi.fn();
    const shared = await open({ dataDir, logger: { ...recordingLogger().logger, debug } });
    const { address } = endpointOf(dataDir);
    await once(net.connect(unix ? path.resolve(dataDir, address) : address).resume(), 'close');
    await shared.put('k', 'v');
    // One connection for keys, and one for metrics.
    await shared.metrics();
    expect(debug.mock.calls.filter(([, message]) => message === 'client connected')).toHaveLength(2);
  });

  it('has a short path for a deep directory, and is not used by a copy of the directory', async () => {
    const dataDir = path.join(temporaryFolder(), 'd'.repeat(90));
    const host = await open({ dataDir });
    expect(Buffer.byteLength(endpointOf(dataDir).address)).toBeLessThan(104);
    await host.put('k', 'original');
    const copy = temporaryFolder();
    fs.copyFileSync(path.join(dataDir, 'SOCKET'), path.join(copy, 'SOCKET'));
    expect(await (await open({ dataDir: copy })).get('k')).toBeUndefined();
    expect((await (await openAsAnotherProcess({ dataDir })).get('k'))?.value).toBe('original');
  });

  it.each(['', '{"token":', 'null'])('replaces a damaged file: %j', async (text) => {
    const dataDir = temporaryFolder();
    fs.writeFileSync(path.join(dataDir, 'SOCKET'), text);
    expect((await open({ dataDir })).peer).toBeDefined();
  });
});

describe.runIf(unix)('deleted files', () => {
  it.each([
    ['SOCKET', false],
    ['the socket', true],
  ])('the host replaces %s (thread: %s), and keeps its connections', async (what, thread) => {
    const dataDir = temporaryFolder();
    const debug = vi.fn();
    const host = await open({ dataDir, thread, logger: { ...recordingLogger().logger, debug } });
    fs.rmSync(path.resolve(dataDir, what === 'SOCKET' ? what : endpointOf(dataDir).address));
    await (await openAsAnotherProcess({ dataDir, openTimeoutMs: 8_000 })).put('k', 'v');
    expect((await host.get('k'))?.value).toBe('v');
    expect(debug.mock.calls.filter(([, message]) => message === 'connection lost')).toEqual([]);
  });

  it('the next open uses a new directory, and older handles follow without their locks and watches', async () => {
    const dataDir = temporaryFolder();
    const { lines, logger } = recordingLogger();
    const old = await open({ dataDir, logger });
    const lock = await createLocks(old).mutex('job').acquire();
    for (let n = 0; n < 5; n++) await old.put('old', 'v');
    const seen = vi.fn();
    const follow = async (): Promise<void> => {
      for await (const batch of old.watch('old', { initial: true })) seen(batch);
    };
    const ended = failure(follow());
    await vi.waitFor(() => expect(seen).toHaveBeenCalled(), patient);
    fs.rmSync(dataDir, { recursive: true });
    const fresh = await open({ dataDir, logger });
    await fresh.put('k', 'v');
    expect(await old.get('old')).toBeUndefined();
    expect(lines.join()).toContain('was deleted or replaced');
    expect((await ended).message).toContain('history was replaced');
    await vi.waitFor(() => expect(lock.signal.aborted).toBe(true), patient);
    await Promise.all([old.close(), fresh.close()]);
    expect((await (await open({ dataDir })).get('k'))?.value).toBe('v');
  });

  it('a host whose directory is replaced attaches to the new host, and leaves its files intact', async () => {
    const dataDir = temporaryFolder();
    const old = await open({ dataDir, logger: recordingLogger().logger });
    // Enough for a checkpoint at close to create new files.
    for (let n = 0; n < 30; n++) await old.put(n === 0 ? 'old' : `old/${n}`, 'v'.repeat(400_000));
    fs.rmSync(dataDir, { recursive: true });
    const env = { ...process.env, SHARED_OPTIONS: JSON.stringify({ ...solo, dataDir }) };
    const host = fork(workerFile, { env, execArgv: [] });
    const exited = once(host, 'exit');
    onTestFinished(() => void host.kill('SIGKILL'));
    // Blocks, so that the new host is open before the old one notices anything.
    for (let left = 400; left > 0 && !fs.existsSync(path.join(dataDir, 'SOCKET')); left--)
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
    await vi.waitFor(async () => expect(await old.get('counter')).toBeDefined(), patient);
    expect(fs.existsSync(path.join(dataDir, 'HOLDER'))).toBe(true);
    await old.put('k', 'v');
    host.kill('SIGKILL');
    await exited;
    expect([(await old.get('k'))?.value, await old.get('old')]).toEqual(['v', undefined]);
  });
});

describe('hot reload', () => {
  it('runs a hook that is first given while the process hosts, once for each takeover', async () => {
    const dataDir = temporaryFolder();
    const onHost = vi.fn();
    const shared = await open({ dataDir });
    for (const options of [{ onHost }, { onHost }, {}]) await open({ dataDir, ...options });
    expect(onHost).toHaveBeenCalledTimes(1);
    await shared.peer!.close();
    await vi.waitFor(() => expect(onHost).toHaveBeenCalledTimes(2), patient);
  });

  it.runIf(unix)('ref() applies to all handles, and closeOnSignals closes abandoned handles too', async () => {
    const program = `
      const { closeOnSignals, openSharedPeer } = await import('${new URL('../../coterie/dist/index.js', import.meta.url).href}');
      const getKv = () => openSharedPeer(${JSON.stringify({ ...solo, dataDir: temporaryFolder() })});
      (await getKv()).unref();
      (await getKv()).ref();
      const shared = await getKv();
      shared.onClose(() => console.log('closed'));
      closeOnSignals([shared]);
      setTimeout(() => process.kill(process.pid, 'SIGTERM'), 500).unref();`;
    const child = spawn(process.execPath, ['--input-type=module', '-e', program]);
    const [out, ended] = await Promise.all([child.stdout.toArray(), once(child, 'exit')]);
    expect([out.join(''), ended[1]]).toEqual(['closed\n', 'SIGTERM']);
  });

  it('shares its connections, session and lease among 200 handles, and keeps only the newest cron job', async () => {
    const dataDir = temporaryFolder();
    const debug = vi.fn();
    const logger = { ...recordingLogger().logger, debug };
    const runs: number[] = [];
    let shared!: SharedPeer;
    for (let reload = 0; reload < 200; reload++) {
      shared = await open({ dataDir: reload % 2 === 0 ? dataDir : path.join(dataDir, 'wal', '..'), logger });
      await createCron(shared).schedule('tick', '* * * * * *', () => runs.push(reload));
    }
    const before = runs.length;
    await vi.waitFor(() => expect(runs.length).toBeGreaterThan(before), patient);
    expect(runs.at(-1)).toBe(199);
    // One connection for keys, and one for metrics.
    await shared.metrics();
    expect(debug.mock.calls.filter(([, message]) => message === 'client connected')).toHaveLength(2);
    expect(await shared.leases()).toHaveLength(1);
    expect((await shared.range({ all: true })).entries.length).toBeLessThan(20);
  });

  it('keeps the peer open until the last handle closes', async () => {
    const dataDir = temporaryFolder();
    const [old, current] = await Promise.all([open({ dataDir }), open({ dataDir })]);
    await old.close();
    await old.close();
    await current.put('k', 'v');
    await current.close();
    expect(await failure(current.get('k'))).toMatchObject({ code: 'ERR_CLOSED' });
    expect((await (await open({ dataDir })).get('k'))?.value).toBe('v');
  });

  it('replaces a job only in its own namespace, in the order of the calls', async () => {
    const shared = await open({ dataDir: temporaryFolder() });
    const views = [shared, shared.namespace('other/'), shared];
    const jobs = await Promise.all(views.map((kv) => createCron(kv).schedule('j', '0 0 1 1 *', () => undefined)));
    expect(jobs.map((job) => job.next() !== undefined)).toEqual([false, true, true]);
  });

  it('warns of a second open job of one name on any other store', async () => {
    await using peer = await openPeer(solo);
    const { lines, logger } = recordingLogger();
    const schedule = () => createCron(peer, { logger }).schedule('j', '0 0 1 1 *', () => undefined);
    await (await schedule()).close();
    const first = await schedule();
    expect(lines).toEqual([]);
    await schedule();
    expect(lines.join()).toContain("job 'j' is scheduled twice in this process");
    expect(first.next()).toBeDefined();
  });
});
