import fs from 'node:fs';
import http from 'node:http';
import os from 'node:os';
import path from 'node:path';
import tls from 'node:tls';
import { SystemClock } from '@coterie/system';
import { expect, it } from 'vitest';
import { openPeer, type PeerOptions } from '../../src/index.js';
import { workerFlags } from '../../src/thread/system-worker.js';

const dataDir = path.join(os.tmpdir(), `coterie-never-created-${process.pid}`);
const cluster = { id: 'x', peers: { a: 'ws://127.0.0.1:1' } };
const withTls = (more: object): object => ({ listen: { port: 0, tls: { cert: 'c', key: 'k', ...more } } });

it.each<[string, object]>([
  ['listen.server', { listen: { server: http.createServer(), path: '/peers' } }],
  ['transport', { listen: undefined, transport: { start: () => undefined } }],
  ['clock', { clock: new SystemClock() }],
  ['clients.web.allow', { clients: { web: { secret: 's'.repeat(16), allow: () => true } } }],
  ['listen.tls.SNICallback', withTls({ SNICallback: () => undefined })],
  ['listen.tls.checkServerIdentity', withTls({ checkServerIdentity: () => undefined })],
  ['listen.tls.secureContext', withTls({ secureContext: tls.createSecureContext() })],
  ['thread', { thread: 'true' }],
  ['thread', { thread: null }],
  ['thread', { thread: new URL('file:///worker.js') }],
  ['thread.file', { thread: { file: 'worker.js' } }],
  ['thread.workerFile', { thread: { workerFile: '' } }],
  ['thread.workerFile', { thread: { workerFile: new URL('https://example.com/worker.js') } }],
  ['thread.workerFile', { thread: { workerFile: path.join(dataDir, 'missing.js') } }],
  ['thread.workerFile', { thread: { workerFile: 'file://host/worker%2F.js' } }],
  ['limits.nothing', { limits: { nothing: 1 } }],
])('with a thread, %s is refused by name before the directory is touched', async (argument, changes) => {
  const options = { name: 'a', dataDir, listen: { port: 0 }, cluster, thread: true, ...changes } as PeerOptions;
  await expect(openPeer(options)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument });
  expect(fs.existsSync(dataDir)).toBe(false);
});

it('the worker gets the flags for resolution and TLS, and no others', () => {
  const kept = ['--tls-min-v1.3', '--preserve-symlinks', '--dns-result-order', 'ipv4first'];
  const dropped = ['--max-old-space-size=64', '--import', './hook.mjs', '-r', 'x', '--inspect', '--input-type=module'];
  expect(workerFlags([...dropped, ...kept, '--title=app', '--conditions=source'])).toEqual(kept);
});

it("the worker gets the hooks of Yarn Plug'n'Play in every spelling", () => {
  const kept = ['-r', './.pnp.cjs', '--require=/my app/.pnp.cjs', '--loader', 'file:///a/.pnp.loader.mjs'];
  expect(workerFlags(['--require', 'hook.cjs', '--loader=hook.mjs', ...kept])).toEqual(kept);
});
