// The integrations of an installed `coterie` with their real libraries: as ESM, as CommonJS, and in jest.
import { compile, node10, selfContained } from './entry-points.mjs';
import { compatible, latest, recentVersion } from './versions.mjs';

/** @typedef {import('./folder.mjs').Folder} Folder */

/** What the programs of this file need. Nest 12 has no CommonJS build for jest, so `nest.mjs` covers it. */
export const libraries = [
  ...latest('fastify', '@fastify/rate-limit', 'socket.io', 'socket.io-client', 'express', 'express-rate-limit'),
  ...compatible('@nestjs/common', '@nestjs/core', '@nestjs/platform-express', '@nestjs/throttler'),
  ...compatible('reflect-metadata', 'rxjs'),
  `jest@${recentVersion('jest')}`,
];

const imports = `import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import fastifyRateLimit from '@fastify/rate-limit';
import { Controller, Get, Module } from '@nestjs/common';
import { APP_GUARD, NestFactory } from '@nestjs/core';
import { ThrottlerGuard, ThrottlerModule } from '@nestjs/throttler';
import { openPeer } from 'coterie';
import { fastifyCoterie } from 'coterie/fastify';
import { COTERIE, CoterieModule } from 'coterie/nestjs';
import { CoterieRateLimitStore, CoterieThrottlerStorage, createFastifyRateLimitStore } from 'coterie/rate-limit';
import { createAdapter } from 'coterie/socket.io';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import fastify from 'fastify';
import { Server } from 'socket.io';
import { io } from 'socket.io-client';
`;
const requires = imports.replace(/^import (.*) from (.*);$/gm, 'const $1 = require($2);');

const scenarios = `
const solo = { name: 'a', dataDir: ':memory:', cluster: { id: 'example', solo: true } };
const shared = () => ({ sharedPeer: { ...solo, dataDir: 'data/' + Math.random() } });
const listen = async (server) => {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return 'http://127.0.0.1:' + server.address().port;
};
const allowsTwo = async (...urls) => {
  const statuses = [];
  for (const at of [0, 1, 2]) statuses.push((await fetch(urls[at % urls.length])).status);
  assert.deepEqual(statuses, [200, 200, 429]);
};
const counters = async (kv) => (await kv.range({ prefix: 'rate-limit/' })).entries.length;

test('Fastify, with a rate limit', async () => {
  const app = fastify();
  await app.register(fastifyCoterie, { ...shared(), routes: true });
  await app.register(fastifyRateLimit, { max: 2, timeWindow: 60_000, store: createFastifyRateLimitStore(app.coterie) });
  app.get('/', async () => app.coterie.put('k', 'v').then(() => 'ok'));
  const url = await app.listen({ port: 0, host: '127.0.0.1' });
  await allowsTwo(url);
  assert.equal(await counters(app.coterie), 1);
  assert.equal(await (await fetch(url + '/readyz')).text(), 'ok\\n');
  await app.close();
  await assert.rejects(app.coterie.get('k'), { code: 'ERR_CLOSED' });
});

test('two Express servers share a rate limit', async () => {
  const peer = await openPeer(solo);
  const limits = () => new CoterieRateLimitStore(peer, { prefix: 'rate-limit/' });
  const limiter = () => rateLimit({ windowMs: 60_000, limit: 2, store: limits() });
  const servers = [0, 1].map(() => createServer(express().use(limiter(), (request, response) => response.end())));
  await allowsTwo(...(await Promise.all(servers.map(listen))));
  for (const server of servers) server.close();
  await peer.close();
});

test('Nest, with a throttler', async () => {
  class Home {
    index() {}
  }
  class App {}
  Get()(Home.prototype, 'index', Object.getOwnPropertyDescriptor(Home.prototype, 'index'));
  Controller()(Home);
  const useFactory = (kv) => ({ throttlers: [{ ttl: 60_000, limit: 2 }], storage: new CoterieThrottlerStorage(kv) });
  Module({
    imports: [CoterieModule.forRoot(shared()), ThrottlerModule.forRootAsync({ inject: [COTERIE], useFactory })],
    controllers: [Home],
    providers: [{ provide: APP_GUARD, useClass: ThrottlerGuard }],
  })(App);
  const app = await NestFactory.create(App, { logger: ['error'], abortOnError: false });
  await app.listen(0, '127.0.0.1');
  await allowsTwo(await app.getUrl());
  assert.equal(await counters(app.get(COTERIE)), 1);
  await app.close();
});

test("a Socket.IO server reaches another server's client", async () => {
  const peer = await openPeer(solo);
  const adapter = createAdapter(peer);
  const [a, b] = [0, 1].map(() => new Server(createServer(), { adapter }));
  const [url] = await Promise.all([a, b].map(({ httpServer }) => listen(httpServer)));
  await adapter.flush();
  a.on('connection', (socket) => socket.join('room'));
  const client = io(url, { transports: ['websocket'] });
  client.on('bytes', (bytes, acknowledge) => acknowledge(bytes.toString('hex')));
  await new Promise((resolve) => client.once('connect', resolve));
  assert.deepEqual([...(await b.in('room').fetchSockets())].map(({ id }) => id), [client.id]);
  assert.deepEqual([...(await b.to('room').timeout(20_000).emitWithAck('bytes', Buffer.of(0, 255)))], ['00ff']);
  client.close();
  await Promise.all([a.close(), b.close()]);
  await peer.close();
});
`;

/** What differs in the CommonJS build: the order in which its files load, `import()`, `import.meta` and `#imports`. */
const commonJsScenarios = `
const coterie = require('coterie');

test.each(${JSON.stringify(selfContained)})('%s loads on its own', (name) => {
  jest.isolateModules(() => expect(Object.values(require(name))).not.toContain(undefined));
  expect(require.resolve(name)).toMatch(/\\.cjs$/);
});

test.each([false, true])('a peer on disk serves a client, with thread: %s', async (thread) => {
  const probe = createServer();
  const port = Number(new URL(await listen(probe)).port);
  await once(probe.close(), 'close');
  const url = 'ws://127.0.0.1:' + port;
  const cluster = { id: 'example', peers: { a: url } };
  const peer = await openPeer({ name: 'a', dataDir: 'data/' + Math.random(), thread, listen: { port }, cluster });
  const client = await require('coterie/client').connect({ urls: [url], cluster: { id: 'example' } });
  await client.put('k', 'v');
  expect((await peer.get('k')).value).toBe('v');
  await client.close();
  await peer.close();
  await expect(client.get('k')).rejects.toBeInstanceOf(coterie.CoterieError);
});

test.each(['json', 'yaml', 'env', 'properties'])('the library for %s loads', async (format) => {
  const text = await coterie.formatConfig({ items: { key: 'a b' } }, format);
  expect((await coterie.parseConfig(text, format)).items).toEqual({ key: 'a b' });
});

test('the libraries of caches, service calls and the etcd gateway load', async () => {
  const peer = await openPeer(solo);
  expect(await coterie.createCache(peer, { name: 'users', load: async (id) => id + '!' }).get('ann')).toBe('ann!');
  const registry = coterie.createRegistry(peer);
  await registry.register({ name: 'pay', address: '127.0.0.1', port: 8080 });
  const pay = registry.service('pay');
  await pay.ready({ timeoutMs: 20_000 });
  expect(await pay.call(({ url }) => url)).toBe('http://127.0.0.1:8080');
  const { url } = await require('coterie/etcd').serveEtcd(peer, { port: 0, open: true });
  expect((await fetch(url + '/v3/kv/range', { method: 'POST', body: '{"key":"aw=="}' })).status).toBe(200);
  await peer.close();
});

test('the test kit runs a cron job', async () => {
  const cluster = await require('coterie/testing').createTestCluster({ size: 3, now: new Date('2030-01-01T00:00Z') });
  const run = jest.fn();
  for (const peer of cluster.peers) await coterie.createCron(peer).schedule('report', '1 0 * * *', run, { tz: 'UTC' });
  await cluster.advance(120_000);
  expect(run).toHaveBeenCalledTimes(1);
  await cluster.close();
});
`;

const typed = `import plugin from 'coterie/fastify';
import { createFastifyRateLimitStore, CoterieRateLimitStore } from 'coterie/rate-limit';
import { createAdapter } from 'coterie/socket.io';
import fastifyRateLimit from '@fastify/rate-limit';
import { rateLimit } from 'express-rate-limit';
import fastify from 'fastify';
import { Server } from 'socket.io';

const app = fastify();
app.register(plugin, { routes: true });
app.register(fastifyRateLimit, { store: createFastifyRateLimitStore(app.coterie) });
rateLimit({ store: new CoterieRateLimitStore(app.coterie, { prefix: 'rate-limit/' }) });
new Server({ adapter: createAdapter(app.coterie) }).adapter(createAdapter(app.coterie));
// @ts-expect-error This would compile if app.coterie were any.
app.coterie.missing();
`;

/** @param {Folder} folder has `coterie` and the libraries */
export function inNode(folder) {
  folder.write('scenarios.mjs', `import { test } from 'node:test';\n${imports}${scenarios}`);
  folder.write('scenarios.cjs', `const { test } = require('node:test');\n${requires}${scenarios}`);
  for (const file of ['scenarios.mjs', 'scenarios.cjs']) folder.run(folder.runtime.node, file);
  for (const file of ['app.mts', 'app.cts']) folder.write(file, typed);
  compile(folder, '--skipLibCheck', '--module', 'node16', 'app.mts', 'app.cts');
  compile(folder, '--skipLibCheck', ...node10, 'app.cts');
  return 'the integrations compile and run as ESM and as CommonJS';
}

/** @param {Folder} folder has `coterie` and the libraries */
export function inJest(folder) {
  folder.write('scenarios.test.js', requires + scenarios + commonJsScenarios);
  folder.run(folder.runtime.node, 'node_modules/jest/bin/jest.js', '--testTimeout=60000', 'scenarios.test.js');
  return "the package and its integrations run in jest's default set-up";
}
