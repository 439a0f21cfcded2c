import { spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import http, { type ServerResponse } from 'node:http';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { lacks } from '@coterie/test-support/requirements';
import { freePorts } from '../../src/demo/free-ports.js';
import { ask, bodyOf, gateway, serve } from './scene.js';

test('a closing gateway completes in-flight requests, and closes the remaining connections', async () => {
  let answer: ServerResponse | undefined;
  const instance = await serve('shop', (_req, res) => (answer = res));
  new WebSocketServer({ server: instance });
  const { at, close } = await gateway('/=shop');
  const chat = new WebSocket(`ws://${at}/`);
  await once(chat, 'open');
  const agent = new http.Agent({ keepAlive: true, maxSockets: 1 });
  const asked = ask(at, { agent });
  await expect.poll(() => answer, { timeout: 30_000 }).toBeDefined();
  const gone = once(chat, 'close');
  const closed = close(200);
  answer!.end('late');
  const response = await asked;
  expect([response.headers.connection, await bodyOf(response)]).toEqual(['close', 'late']);
  await Promise.all([closed, gone]);
  await expect(ask(at)).rejects.toThrow('ECONNREFUSED');
  agent.destroy();
});

test.skipIf(lacks('signals'))('the gateway program exits cleanly on SIGTERM', async () => {
  const program = fileURLToPath(new URL('../../dist/gateway/main.js', import.meta.url));
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-gateway-'));
  const [own, port] = await freePorts(2);
  const env = { PEERS: `gateway=ws://127.0.0.1:${own!}`, PORT: String(port), DATA: folder, GRACE_MS: '100' };
  const child = spawn(process.execPath, [program], {
    env: { ...process.env, ...env },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  try {
    await once(child.stdout, 'data');
    const agent = new http.Agent({ keepAlive: true });
    const response = await ask(`127.0.0.1:${port!}`, { agent });
    expect([response.statusCode, await bodyOf(response)]).toEqual([503, expect.stringContaining('no instance')]);
    child.kill('SIGTERM');
    expect(await once(child, 'exit')).toEqual([0, null]);
    agent.destroy();
  } finally {
    child.kill('SIGKILL');
    fs.rmSync(folder, { recursive: true, force: true, maxRetries: 5, retryDelay: 50 });
  }
});
