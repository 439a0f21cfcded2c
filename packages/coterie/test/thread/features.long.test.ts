import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import fs from 'node:fs';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { freePorts } from '@coterie/examples/free-ports';
import { gatewayHostOf } from '@coterie/peer/gateway';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createConsole } from '../../src/console.js';
import { serveEtcd } from '../../src/etcd.js';
import { connect, createLocks, openPeer, restoreBackup, type Peer, type PeerOptions } from '../../src/index.js';
import { block, failure, openThreaded, solo, temporaryFolder } from './threaded.js';

const patient = { timeout: 30_000, interval: 20 };

async function openCluster(more: (name: string) => Partial<PeerOptions> = () => ({})): Promise<Peer[]> {
  const names = ['n1', 'n2', 'n3'];
  const ports = await freePorts(names.length);
  const scheme = more('n1').listen?.tls === undefined ? 'ws' : 'wss';
  const cluster = {
    id: 'x',
    peers: Object.fromEntries(names.map((name, i) => [name, `${scheme}://127.0.0.1:${ports[i]}`])),
  };
  const open = (name: string, i: number): Promise<Peer> =>
    openThreaded({ name, cluster, ...more(name), listen: { port: ports[i]!, tls: more(name).listen?.tls } });
  const peers = await Promise.all(names.map(open));
  await Promise.all(peers.map((peer) => peer.ready()));
  return peers;
}

it('a blocked application loses its lock, while its members keep their leader and expire keys', async () => {
  const [a, b] = (await openCluster(() => ({ electionTimeoutMs: 1500 }))) as [Peer, Peer];
  const lock = await createLocks(a, { ttlMs: 1500 }).mutex('m').acquire();
  const { revision } = await b.put('short-lived', 'v', { ttlMs: 500 });
  const { term } = a.status();
  block(4000);
  expect(lock.held).toBe(false);
  // Nothing waits here, so the deletions were committed and applied during the block.
  const [gone, taken] = await Promise.all([
    b.get('short-lived', { consistency: 'serializable' }),
    createLocks(b).mutex('m').tryAcquire(),
  ]);
  expect(gone).toBeUndefined();
  expect(taken?.token).toBeGreaterThan(revision);
  await b.ready();
  expect(b.status().term).toBe(term);
});

it('members use TLS buffers, transfer leadership and leave, and status() is current after each call', async () => {
  const read = (name: string): Buffer =>
    fs.readFileSync(new URL(`../../../transport-ws/test/fixtures/${name}`, import.meta.url));
  const tlsOf = (name: string) => ({ cert: read(`${name}.crt`), key: read(`${name}.key`), ca: [read('ca.crt')] });
  const peers = await openCluster((name) => ({ listen: { port: 0, tls: tlsOf(name) } }));
  const leader = peers.find((peer) => peer.status().role === 'leader')!;
  const [next, leaver] = peers.filter((peer) => peer !== leader) as [Peer, Peer];
  expect((await leader.metrics()).metrics).toMatchObject({ coterie_is_leader: { samples: [{ value: 1 }] } });
  await leader.transferLeadership({ to: next.name });
  expect(leader.status()).toMatchObject({ leader: next.name, role: 'follower', thread: true });
  await leaver.leave();
  expect(await leaver.closed).toEqual({ reason: 'left' });
  await next.members.remove(leader.name);
  expect(next.status().members.map(({ name }) => name)).toEqual([next.name]);
  expect(await leader.closed).toMatchObject({ reason: 'removed', error: { code: 'ERR_REMOVED' } });
  expect(await failure(leader.put('k', 'v'))).toMatchObject({ code: 'ERR_REMOVED', outcome: 'not-applied' });
});

it("members find each other through a store in the application's thread, and serve named clients", async () => {
  await using registry = await openPeer(solo);
  let down = true;
  const kv = async () => (down ? Promise.reject(new Error('the registry is down')) : registry.withEncoding({}));
  const secret = 's'.repeat(16);
  const open = (name: string, source: typeof kv | Peer): Promise<Peer> =>
    openThreaded({
      ...{ name, listen: { port: 0 }, clients: { web: { secret, roles: { 'web/': 'write' } } } },
      cluster: { id: 'found', secret: 'c'.repeat(16), expect: 2, discovery: { kv: source, token: 't' } },
    });
  const [a, b] = await Promise.all([open('a', kv), open('b', registry)]);
  await vi.waitFor(() => expect(a.status().problems?.[0]?.message).toContain('the registry is down'), patient);
  expect(a.status().problems?.[0]?.message).not.toContain('unexpected');
  down = false;
  await Promise.all([a.ready(), b.ready()]);
  const urls = a.status().members.map(({ url }) => url);
  await using client = await connect({ urls, cluster: { id: 'found', secret }, name: 'web' });
  await client.put('web/k', 'v');
  expect(await failure(client.put('k', 'v'))).toMatchObject({ code: 'ERR_PERMISSION' });
  await client.close();
  await Promise.all([a.close(), b.close()]);
  expect((await registry.range({ prefix: 'coterie/discovery/t/members/' })).entries).toEqual([]);
});

it('metrics have the same series in both modes, and logs reach the logger', async () => {
  const observe = async (thread: boolean): Promise<unknown[]> => {
    const logged = new Set<unknown>();
    const log = (_: object, message?: string): void => void logged.add(message);
    const logger = { debug: () => undefined, info: log, warn: log, error: log };
    const peer = await openThreaded({ thread, logger, dataDir: temporaryFolder() });
    await createLocks(peer)
      .mutex('m')
      .run(() => peer.get('k'));
    const { metrics } = await peer.metrics();
    await peer.close();
    expect(logged.size).toBeGreaterThan(0);
    const series = Object.entries(metrics).map(([name, { samples }]) => [name, samples.map(({ labels }) => labels)]);
    return [series, metrics['coterie_proposals_total'], logged];
  };
  expect(await observe(true)).toEqual(await observe(false));
});

it("traced commits are published in the application's thread", async () => {
  const context = { traceparent: `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01` };
  const commits: unknown[] = [];
  const listeners = {
    'tracing:coterie.call:start': (call: unknown) => void Object.assign(call as object, { context }),
    'coterie.commit': (commit: unknown) => void commits.push(commit),
  };
  for (const [name, listener] of Object.entries(listeners)) {
    subscribe(name, listener);
    onTestFinished(() => void unsubscribe(name, listener));
  }
  const peer = await openThreaded();
  await peer.ready();
  await peer.put('k', 'v');
  await vi.waitFor(() => expect(commits).toMatchObject([{ member: 'a', writes: [{ parent: context }] }]), patient);
});

it('the etcd gateway writes, reads and watches', async () => {
  const peer = await openThreaded();
  const { url } = await serveEtcd(peer, { port: 0, open: true });
  const post = (route: string, body: object) =>
    fetch(`${url}/v3/${route}`, { method: 'POST', body: JSON.stringify(body) });
  const [key, value] = [btoa('k'), btoa('v')];
  await post('kv/put', { key, value });
  expect((await peer.get('k'))?.value).toBe('v');
  expect(await (await post('kv/range', { key })).json()).toMatchObject({ kvs: [{ key, value }] });
  let events = '';
  for await (const chunk of (await post('watch', { create_request: { key, start_revision: 1 } })).body!)
    if ((events += Buffer.from(chunk).toString()).includes(value)) break;
  expect(events).toContain('"events"');
});

it('lease operations of the application and the gateway overtake writes queued for the engine thread', async () => {
  const peer = await openThreaded();
  const { id } = await peer.lease({ ttlMs: 60_000 });
  const { engine } = gatewayHostOf(peer);
  const puts = Promise.all(Array.from({ length: 4_000 }, (_, at) => peer.put(`bulk/${at}`, 'x')));
  const attached = peer.attachLease(id, { keepAlive: true });
  const renewed = engine.write({ kind: 'attachLease', id, renew: true }, {});
  const revoked = engine.write({ kind: 'revokeLease', id, generation: 0, urgent: true }, {});
  // Behind the puts, it would also be behind the revocation, and fail.
  await attached;
  for (const { result } of await Promise.all([renewed, revoked])) expect(result.revision).toBeLessThan(2_000);
  await puts;
});

it('the console lists members, keys and locks, edits a key and downloads a backup', async () => {
  const peer = await openThreaded();
  await createLocks(peer).mutex('held-lock').acquire();
  const server = http.createServer(createConsole(peer, { open: true })).listen(0, '127.0.0.1');
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const api = `http://127.0.0.1:${(server.address() as AddressInfo).port}/console-api`;
  const headers = { 'x-coterie-console': '1', 'sec-fetch-site': 'same-origin', 'content-type': 'application/json' };
  const call = async (name: string, input: object): Promise<string> => {
    const response = await fetch(`${api}/${name}`, { method: 'POST', headers, body: JSON.stringify(input) });
    const text = await response.text();
    expect(response.status, text).toBe(200);
    return text;
  };
  await call('put', { key: 'edited', text: 'in the console', hex: false, ifRevision: 0 });
  expect((await peer.get('edited'))?.value).toBe('in the console');
  expect(await call('key', { key: 'edited' })).toContain('in the console');
  expect(await call('keys', { prefix: '' })).toContain('edited');
  expect(await call('cluster', {})).toContain('leader');
  expect(await call('locks', { scope: '', filter: '' })).toContain('held-lock');
  const backup = await fetch(`${api}/backup`, { headers });
  expect([backup.status, (await backup.arrayBuffer()).byteLength > 0]).toEqual([200, true]);
});

it("large values cross both ways, a backup restores, and the caller's buffer stays usable", async () => {
  const peer = await openThreaded();
  const bytes = peer.withEncoding({ value: 'bytes' });
  const value = Buffer.alloc(1_000_000, 7);
  await Promise.all(Array.from({ length: 8 }, (_, n) => bytes.put(`k${n}`, value)));
  expect(value.length).toBe(1_000_000);
  const { entries } = await bytes.range({ prefix: 'k' });
  expect(entries.filter((entry) => value.equals(entry.value))).toHaveLength(8);
  const [file, dataDir] = [path.join(temporaryFolder(), 'backup'), temporaryFolder()];
  await peer.backup(fs.createWriteStream(file));
  await restoreBackup(fs.createReadStream(file), { ...solo, dataDir });
  expect((await (await openThreaded({ dataDir })).range({ prefix: 'k' })).entries.length).toBe(8);
});
