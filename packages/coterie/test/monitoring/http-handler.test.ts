import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import express from 'express';
import Fastify from 'fastify';
import { expect, onTestFinished, test } from 'vitest';
import { createHttpHandler, type Peer } from '../../src/index.js';
import { CutNetwork } from '../surface/cut-network.js';
import { openSolo, patiently, read } from './readings.js';

/** @returns a function that requests a path, and resolves with the status and the body */
async function serve(listener: http.RequestListener): Promise<(path: string, method?: string) => Promise<string>> {
  const server = http.createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return async (path, method = 'GET') => {
    const response = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`, { method });
    return `${response.status} ${await response.text()}`;
  };
}

test('on node:http it serves its three routes and nothing else', async () => {
  const peer = await openSolo();
  const get = await serve(createHttpHandler(peer));
  expect(await get('/metrics?x=1')).toMatch(/^200 # HELP coterie_state/);
  expect(await get('/livez')).toBe('200 ok\n');
  expect(await get('/readyz/')).toBe('200 ok\n');
  expect(await get('/readyz', 'HEAD')).toBe('200 ');
  expect(await get('/readyz', 'OPTIONS')).toBe('200 ok\n');
  expect(await get('/readyz', 'POST')).toMatch(/^405/);
  expect(await get('/users/metrics')).toMatch(/^404/);
  await peer.close();
  expect(await get('/livez')).toBe('503 a: closed\n');
  expect(await get('/readyz')).toBe('503 a: closed\n');
  expect(await get('/metrics')).toContain('state="closed"} 1');
  expect(() => createHttpHandler(peer, { prefix: 'ops' })).toThrow(/prefix/);
});

test('it adds the standard process metrics on request, without labels', async () => {
  const peer = await openSolo();
  expect(await (await serve(createHttpHandler(peer)))('/metrics')).not.toContain('\nprocess_');
  const text = await (await serve(createHttpHandler(peer, { processMetrics: true })))('/metrics');
  const valueOf = (name: string): number => Number(new RegExp(`^process_${name} (.+)$`, 'm').exec(text)?.[1]);
  expect(text).toContain('# TYPE process_cpu_seconds_total counter\n');
  expect(valueOf('resident_memory_bytes')).toBeGreaterThan(10e6);
  expect(Math.abs(Date.now() / 1000 - process.uptime() - valueOf('start_time_seconds'))).toBeLessThan(3600);
  const onLinux = ['open_fds', 'max_fds', 'virtual_memory_bytes', 'virtual_memory_max_bytes'];
  for (const name of onLinux) expect(valueOf(name) > 0, name).toBe(process.platform === 'linux');
  expect(() => createHttpHandler(peer, { processMetrics: 'yes' as never })).toThrow(/processMetrics/);
});

test('on Express it is a middleware, at the root or under a path', async () => {
  const handler = createHttpHandler(await openSolo());
  const app = express().use(handler).use('/ops', handler);
  const get = await serve(app.get('/own', (_request, response) => void response.send('own')));
  expect(await get('/readyz')).toBe('200 ok\n');
  expect(await get('/ops/metrics')).toContain('coterie_has_leader');
  expect(await get('/own')).toBe('200 own');
});

test('on Fastify it is a hook or a route handler', async () => {
  const peer = await openSolo();
  const app = Fastify()
    .addHook('onRequest', createHttpHandler(peer))
    .get('/ops/*', createHttpHandler(peer, { prefix: '/ops' }))
    .get('/own', () => 'own');
  await app.ready();
  const get = await serve((request, response) => app.routing(request, response));
  expect(await get('/readyz')).toBe('200 ok\n');
  expect(await get('/ops/metrics')).toContain('coterie_has_leader');
  expect(await get('/own')).toBe('200 own');
  expect((await app.inject('/livez')).body).toBe('ok\n');
});

test('a partitioned leader is live and has metrics, but is not ready', async () => {
  await using network = await CutNetwork.open(['a', 'b', 'c']);
  const leader = network.peers.find((peer) => peer.status().role === 'leader')!;
  const get = await serve(createHttpHandler(leader));
  await expect.poll(() => get('/readyz'), patiently).toBe('200 ok\n');
  network.cutOff(leader);
  expect(await get('/readyz')).toMatch(/^503/);
  await expect.poll(() => get('/readyz'), patiently).toBe(`503 ${leader.name}: no-quorum\n`);
  expect(await get('/livez')).toBe('200 ok\n');
  expect(await get('/metrics')).toContain(`coterie_has_leader{cluster_id="cut",peer="${leader.name}"} 0`);
  expect(await read(leader, 'replication_lag_entries')).toBeUndefined();
  network.heal();
  await expect.poll(() => get('/readyz'), patiently).toBe('200 ok\n');
});

test.each([
  [{ catchingUp: { entries: 900 } }, 'catching up, 900 entries behind', 200],
  [{ state: 'rebuilding' }, 'rebuilding', 200],
  [{ state: 'starting' }, 'starting', 200],
  [{ state: 'failed' }, 'failed', 503],
] as const)('a peer with the status %j is not ready', async (change, reason, live) => {
  const [healthy, peer] = [await openSolo('a'), await openSolo('b')];
  const status = { ...peer.status(), ...change };
  (peer as Pick<Peer, 'status'>).status = () => status;
  const get = await serve(createHttpHandler([healthy, peer]));
  expect(await get('/readyz')).toBe(`503 b: ${reason}\n`);
  expect(await get('/livez')).toMatch(new RegExp(`^${live}`));
});
