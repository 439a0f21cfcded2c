import http, { type ServerResponse } from 'node:http';
import { expect, test } from 'vitest';
import { ask, bodyOf, deadPort, gateway, register, serve } from './scene.js';

const times = 12;

test('a request is retried on another instance if its body has not been read yet', async () => {
  await register('shop', await deadPort());
  await serve('shop', (req, res) => void bodyOf(req).then((read) => res.end(read)));
  const { at } = await gateway('/=shop');
  const body = 'x'.repeat(200_000);
  for (let n = 0; n < times; n++) expect(await bodyOf(await ask(at, { method: 'POST' }, body))).toBe(body);
});

test('a request that may have been processed is not retried', async () => {
  let done = 0;
  for (let n = 0; n < 2; n++)
    await serve('shop', (req) => {
      req.resume().once('end', () => {
        done++;
        req.socket.destroy();
      });
    });
  const { at } = await gateway('/=shop');
  expect((await ask(at, { method: 'POST' }, 'x')).statusCode).toBe(502);
  expect((await ask(at, { method: 'DELETE' })).statusCode).toBe(502);
  expect(done).toBe(2);
});

test('a hanging instance gives 504 for a POST, and a GET is retried on another instance', async () => {
  await serve('shop', () => undefined);
  const { at } = await gateway('/=shop', { answerMs: 50 });
  expect((await ask(at, { method: 'POST' }, 'x')).statusCode).toBe(504);
  await serve('shop', (_req, res) => res.end('fine'));
  for (let n = 0; n < times; n++) expect(await bodyOf(await ask(at))).toBe('fine');
});

test('a response that is interrupted is aborted for the client too, and is not retried', async () => {
  let asked = 0;
  const begin = (_: unknown, res: ServerResponse): void => {
    asked++;
    res.writeHead(200, { 'content-length': 100 });
    res.write('begun', () => res.socket?.resetAndDestroy());
  };
  await serve('shop', begin);
  await serve('shop', begin);
  const { at } = await gateway('/=shop');
  const response = await ask(at);
  expect(response.statusCode).toBe(200);
  await expect(bodyOf(response)).rejects.toThrow('aborted');
  expect(asked).toBe(1);
});

test("a client's disconnect aborts the upstream request, and is not an instance failure", async () => {
  let [begun, ended] = [0, 0];
  let hangs = true;
  await serve('shop', (_req, res) => {
    if (!hangs) {
      res.end('fine');
      return;
    }
    begun++;
    res.once('close', () => ended++);
    // Some have the beginning of an answer, and some have nothing.
    if (begun % 2 === 0) res.write('begun');
  });
  const { at } = await gateway('/=shop');
  for (let n = 1; n <= 2 * times; n++) {
    const request = http.get(`http://${at}/`);
    request.on('error', () => undefined);
    request.on('response', (response) => response.on('error', () => undefined));
    await expect.poll(() => begun, { timeout: 30_000 }).toBe(n);
    request.destroy();
  }
  await expect.poll(() => ended, { timeout: 30_000 }).toBe(begun);
  expect(begun).toBe(2 * times);
  hangs = false;
  expect(await bodyOf(await ask(at))).toBe('fine');
});
