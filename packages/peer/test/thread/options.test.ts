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

it.each<[string, string, object]>([
  ['listen.server', 'an HTTP server', { listen: { server: http.createServer(), path: '/peers' } }],
  ['transport', 'a custom transport', { listen: undefined, transport: { start: () => undefined } }],
  ['clock', 'a custom clock', { clock: new SystemClock() }],
  ['clients.web.allow', 'a function', { clients: { web: { secret: 's'.repeat(16), allow: () => true } } }],
  ['listen.tls.SNICallback', 'a function', withTls({ SNICallback: () => undefined })],
  ['listen.tls.checkServerIdentity', 'a function', withTls({ checkServerIdentity: () => undefined })],
  ['listen.tls.secureContext', 'a native object', withTls({ secureContext: tls.createSecureContext() })],
  ['thread', 'a string', { thread: 'true' }],
  ['thread', 'null', { thread: null }],
  ['thread', 'a URL object', { thread: new URL('file:///worker.js') }],
  ['thread.file', 'an unknown option', { thread: { file: 'worker.js' } }],
  ['thread.workerFile', 'empty', { thread: { workerFile: '' } }],
  ['thread.workerFile', 'an https: URL', { thread: { workerFile: new URL('https://example.com/worker.js') } }],
  ['thread.workerFile', 'a missing file', { thread: { workerFile: path.join(dataDir, 'missing.js') } }],
  ['thread.workerFile', 'an invalid file: URL', { thread: { workerFile: 'file://host/worker%2F.js' } }],
  ['limits.nothing', 'an unknown limit', { limits: { nothing: 1 } }],
])('with a worker thread, openPeer refuses %s (%s) and creates no directory', async (argument, _what, changes) => {
  const options = { name: 'a', dataDir, listen: { port: 0 }, cluster, thread: true, ...changes } as PeerOptions;
  await expect(openPeer(options)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument });
  expect(fs.existsSync(dataDir)).toBe(false);
});

it('the worker thread inherits the Node.js flags for module resolution, DNS and TLS, and no others', () => {
  const kept = ['--tls-min-v1.3', '--preserve-symlinks', '--dns-result-order', 'ipv4first'];
  const dropped = ['--max-old-space-size=64', '--import', './hook.mjs', '-r', 'x', '--inspect', '--input-type=module'];
  expect(workerFlags([...dropped, ...kept, '--title=app', '--conditions=source'])).toEqual(kept);
});

it("the worker thread inherits the --require, -r and --loader flags only for Yarn Plug'n'Play hooks", () => {
  const kept = ['-r', './.pnp.cjs', '--require=/my app/.pnp.cjs', '--loader', 'file:///a/.pnp.loader.mjs'];
  expect(workerFlags(['--require', 'hook.cjs', '--loader=hook.mjs', ...kept])).toEqual(kept);
});
