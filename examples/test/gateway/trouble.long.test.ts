import http, { type ServerResponse } from 'node:http';
import { expect, test } from 'vitest';
import { ask, bodyOf, deadPort, gateway, register, serve } from './scene.js';

const times = 12;

test('a body goes to another instance as long as nobody has read of it', async () => {
  await register('shop', await deadPort());
  await serve('shop', (req, res) => void bodyOf(req).then((read) => res.end(read)));
  const { at } = await gateway('/=shop');
  const body = 'x'.repeat(200_000);
  for (let n = 0; n < times; n++) expect(await bodyOf(await ask(at, { method: 'POST' }, body))).toBe(body);
});

test('a request that may have been done is not made again', async () => {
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

test('an instance that hangs is left for another one, or the client is told', async () => {
  await serve('shop', () => undefined);
  const { at } = await gateway('/=shop', { answerMs: 50 });
  expect((await ask(at, { method: 'POST' }, 'x')).statusCode).toBe(504);
  await serve('shop', (_req, res) => res.end('fine'));
  for (let n = 0; n < times; n++) expect(await bodyOf(await ask(at))).toBe('fine');
});

test('an answer that breaks off breaks off for the client, and nobody goes on with it', async () => {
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

test('a client that goes away ends what is done for it, and is no fault of the instance', async () => {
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
