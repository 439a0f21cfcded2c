import { createConsole } from '@coterie/console';
import { CoterieError } from '@coterie/errors';
import { freePorts } from '@coterie/examples/free-ports';
import { openPeer } from '@coterie/peer';
import { lacks } from '@coterie/test-support/requirements';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import { get, type IncomingMessage, type RequestOptions } from 'node:http';
import { connect } from 'node:net';
import type { Writable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { listen } from './served-console.js';

const fresh = temporaryPaths();
const bytes = Buffer.alloc(100_000, 'backup');

/** Serves a console whose backup writes `bytes`, and then ends as `end` does. */
async function serve(end: (signal: AbortSignal) => Promise<unknown>) {
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  const peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'shop', solo: true }, logger });
  onTestFinished(() => peer.close());
  const backup = vi.spyOn(peer, 'backup').mockImplementation(async (sink, opts) => {
    await new Promise((resolve) => (sink as Writable).write(bytes, resolve));
    return (await end(opts!.signal!)) as never;
  });
  const port = Number(new URL(await listen(createConsole(peer, { open: true }))).port);
  return { port, backup, logged: logger.error };
}

async function request(options: RequestOptions): Promise<IncomingMessage> {
  const headers = { 'sec-fetch-site': 'same-origin', connection: 'close' };
  const sent = get({ host: '127.0.0.1', path: '/console-api/backup', headers, ...options });
  return ((await once(sent, 'response')) as [IncomingMessage])[0];
}

/** Node's client has no option for the version. */
function withHttp10(port: number): Promise<IncomingMessage> {
  const socket = connect(port, '127.0.0.1');
  const write = socket.write.bind(socket);
  socket.write = (head: string, ...rest: never[]) => write(head.replace(' HTTP/1.1', ' HTTP/1.0'), ...rest);
  return request({ port, createConnection: () => socket });
}

async function throughNginx(upstream: number): Promise<IncomingMessage> {
  const dir = fresh();
  const [port] = await freePorts(1);
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${kind};`);
  const site = `listen 127.0.0.1:${port}; location / { proxy_pass http://127.0.0.1:${upstream}; }`;
  const http = `access_log off; ${paths.join(' ')} server { ${site} }`;
  fs.mkdirSync(dir);
  fs.writeFileSync(`${dir}/nginx.conf`, `daemon off; master_process off; pid pid; events {} http { ${http} }`);
  const nginx = spawn('nginx', ['-p', dir, '-e', 'error.log', '-c', 'nginx.conf'], { stdio: 'ignore' });
  const exited = once(nginx, 'exit');
  onTestFinished(async () => {
    nginx.kill('SIGKILL');
    await exited;
  });
  await expect.poll(() => fs.existsSync(`${dir}/pid`), { timeout: 20_000 }).toBe(true);
  return request({ port });
}

const clients = [
  { name: 'with HTTP/1.1', download: (port: number) => request({ port }), needs: {} },
  { name: 'with HTTP/1.0', download: withHttp10, needs: {} },
  { name: 'through nginx', download: throughNginx, needs: { nginx: spawnSync('nginx', ['-v']).status === 0 } },
];

for (const { name, download, needs } of clients) {
  describe.skipIf(lacks(needs))(`a download ${name}`, { timeout: 30_000 }, () => {
    test('has exactly the bytes of the backup', async () => {
      const { port, logged } = await serve(() => Promise.resolve());
      expect((await buffer(await download(port))).equals(bytes)).toBe(true);
      expect(logged).not.toHaveBeenCalled();
    });

    test.each(['ERR_CORRUPT', 'ERR_OVERLOADED'] as const)('fails, and is logged, after a late %s', async (code) => {
      const { port, logged } = await serve(() => Promise.reject(new CoterieError(code, { message: 'the cause' })));
      await expect(download(port).then(buffer)).rejects.toMatchObject({ code: 'ECONNRESET' });
      expect(logged.mock.calls).toMatchObject([[{ error: expect.stringContaining('the cause') }, expect.any(String)]]);
    });
  });
}

test('a download that its user cancels is not logged as an error', async () => {
  const { port, backup, logged } = await serve(async (signal) => {
    await once(signal, 'abort');
    throw new CoterieError('ERR_ABORTED', { message: 'aborted' });
  });
  (await request({ port })).destroy();
  await expect.poll(() => backup.mock.settledResults[0]?.type).toBe('rejected');
  expect(logged).not.toHaveBeenCalled();
});
