import fs from 'node:fs';
import http from 'node:http';
import { expect, test } from 'vitest';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { connect, openPeer, type PeerOptions } from '../../src/index.js';

const fresh = temporaryPaths();
const [secret, short] = ['a secret of thirty-two characters', 'a secret of only 31 characters.'];
const listen = { port: 0, tls: 'secret' };
const cluster = { id: 'orders', secret, peers: { a: 'wss://127.0.0.1:1' } };
const roles = { '': 'read' };

const refusal = (argument: string, text: string): object => ({
  ...{ code: 'ERR_INVALID_ARGUMENT', argument },
  message: expect.toSatisfy((message: string) => message.includes(text) && !message.includes('a secret of')),
});

test.each<[string, string, object]>([
  ['cluster.secret', 'is required', { cluster: { ...cluster, secret: undefined, lenient: true } }],
  ['cluster.secret', '32 characters', { cluster: { ...cluster, secret: short } }],
  ['cluster.secret', '32 characters', { cluster: { ...cluster, secret: [secret, `${short}\n`] } }],
  ['clients.ops.secret', '32 characters', { clients: { ops: { secret: short, roles } } }],
  ['clients.ops.secret', 'is required', { clients: { ops: { roles } } }],
  ['cluster.peers.a', 'write wss://', { cluster: { ...cluster, peers: { a: 'ws://127.0.0.1:1' }, insecure: true } }],
  ['cluster.join[0]', 'write wss://', { cluster: { id: 'orders', secret, join: ['ws://127.0.0.1:1'] } }],
  ['advertise', 'write wss://', { advertise: 'ws://127.0.0.1:1' }],
  ['listen.server', 'HTTPS', { listen: { server: http.createServer(), path: '/raft', tls: 'secret' } }],
  ['listen.server', 'HTTPS', { listen: { server: null, path: '/raft', tls: 'secret' } }],
  ['listen.tls', "the word 'secret'", { listen: { port: 0, tls: secret } }],
])('openPeer refuses %s (%s) before it writes anything', async (argument, text, change) => {
  const dataDir = fresh();
  const options = { name: 'a', dataDir, listen, cluster, ...change } as PeerOptions;
  await expect(openPeer(options)).rejects.toMatchObject(refusal(argument, text));
  expect(fs.existsSync(dataDir)).toBe(false);
});

test.each<[string, string, object]>([
  ['cluster.secret', 'is required', { cluster: { id: 'orders' } }],
  ['cluster.secret', '32 characters', { name: 'ops', cluster: { id: 'orders', secret: short } }],
  ['urls[1]', 'write wss://', { urls: ['wss://127.0.0.1:1', 'WS://127.0.0.1:1'] }],
  ['tls', "the word 'secret'", { tls: secret }],
])('connect refuses %s (%s)', async (argument, text, change) => {
  const options = { urls: [cluster.peers.a], cluster: { id: 'orders', secret }, tls: 'secret', ...change } as const;
  await expect(connect(options)).rejects.toMatchObject(refusal(argument, text));
});
