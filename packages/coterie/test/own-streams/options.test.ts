import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { WsTransport } from '@coterie/transport-ws';
import { expect, test } from 'vitest';
import { connect, openPeer, type Streams } from '../../src/index.js';
import { closedAfterwards, secret, StreamNetwork } from './stream-network.js';

const streams: Streams = { dial: () => expect.unreachable(), listen: () => expect.unreachable() };
const listen = { streams, tls: 'secret' } as const;
const cluster = { id: 'c', secret, peers: { a: 'wss://a' } };
const refusal = (argument: string): Error =>
  expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT', argument }) as Error;

test.each<[string, object]>([
  ['listen.streams', { listen: { ...listen, streams: null } }],
  ['listen.streams', { listen: { ...listen, streams: { dial: () => undefined } } }],
  ['listen.port', { listen: { ...listen, port: 0 } }],
  ['listen.streams', { thread: true }],
  ['listen.streams', { listen: { streams }, cluster: { id: 'c', peers: { a: 'ws://127.0.0.1' } } }],
  ['cluster.peers.b', { listen: { streams }, cluster: { ...cluster, peers: { a: 'wss://a', b: 'ws://localhost' } } }],
  ['advertise', { cluster: { id: 'c', secret, join: ['wss://b'] } }],
  ['listen.limits', { listen: { ...listen, limits: 5 } }],
  ['listen.limits.maxClients', { listen: { ...listen, limits: { maxClients: 0 } } }],
  ['listen.limits.maxClient', { listen: { ...listen, limits: { maxClient: 1 } } }],
  ['listen.limits.maxFrameBytes', { listen: { ...listen, limits: { maxFrameBytes: 1 << 20 } } }],
])('openPeer refuses %s before it writes anything (%#)', async (argument, change) => {
  const dataDir = path.join(os.tmpdir(), `coterie-never-${process.pid}`);
  await expect(openPeer({ name: 'a', dataDir, listen, cluster, ...change })).rejects.toEqual(refusal(argument));
  expect(fs.existsSync(dataDir)).toBe(false);
});

test.each<[string, object]>([
  ['streams.dial', { streams: {} }],
  ['streams.dial', { streams: null }],
  ['urls[0]', { urls: ['ws://127.0.0.1'] }],
])('connect refuses %s', async (argument, change) => {
  await expect(connect({ urls: ['wss://a'], streams, cluster: { id: 'c' }, ...change })).rejects.toEqual(
    refusal(argument),
  );
});

test.each<[string, object]>([
  ['secret', { secret }],
  ['listen.secret', { listen: { port: 0, secret } }],
  ['streams', { streams }],
  ['listen.streams', { listen: { streams } }],
])('WsTransport refuses %s', (argument, change) => {
  expect(() => new WsTransport({ listen: { port: 0 }, ...change })).toThrow(refusal(argument));
});

test('WsTransport over custom streams refuses a ws:// address, even on loopback', () => {
  const transport = new WsTransport({ listen, tls: 'secret', secrets: [secret] });
  expect(() => transport.checkAddress('ws://127.0.0.1')).toThrow(refusal('url'));
});

test.each([
  ['origin', { origin: [] }],
  ['listen.hots', { listen: { port: 0, hots: 'x' } }],
  ['limits.maxClient', { limits: { maxClients: 1, maxClient: 1 } }],
])('WsTransport refuses the unknown option %s', (argument, change) => {
  expect(() => new WsTransport({ listen: { port: 0 }, ...change })).toThrow(refusal(argument));
});

test('a member serves as many clients as listen.limits allows', async () => {
  const streams = new StreamNetwork(1).at('a');
  closedAfterwards(
    await openPeer({
      name: 'a',
      dataDir: ':memory:',
      listen: { ...listen, streams, limits: { maxClients: 1 } },
      cluster,
    }),
  );
  const options = { urls: ['wss://a'], streams, tls: 'secret', cluster: { id: 'c', secret } } as const;
  await closedAfterwards(await connect(options)).put('k', 'v');
  await expect(connect({ ...options, requestTimeoutMs: 700 })).rejects.toMatchObject({ code: 'ERR_NO_LEADER' });
});
