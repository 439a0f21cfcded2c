import { once } from 'node:events';
import net, { type AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { openStore } from '@coterie/mvcc';
import express, { type ErrorRequestHandler, type Request, type Response } from 'express';
import session from 'express-session';
import { expect, onTestFinished, test, vi } from 'vitest';
import { CoterieStore } from '../../src/express-session.js';
import { LogoutNotes } from '../../src/adapters/logout-notes.js';

/** Serves one login, whose saves wait for `commit`. `received` is what has arrived on the connection. */
async function login(respond: (request: Request, response: Response) => void) {
  const kv = await openStore({ dir: ':memory:' });
  const waiting: ((failure?: Error) => void)[] = [];
  const spy = vi
    .spyOn(LogoutNotes.prototype, 'save')
    .mockImplementation(
      () => new Promise((resolve, reject) => waiting.push((failure) => (failure ? reject(failure) : resolve()))),
    );
  const errors: unknown[] = [];
  const onError: ErrorRequestHandler = (error, _request, _response, _next) => void errors.push(error);
  const app = express()
    .use(session({ store: new CoterieStore(kv), secret: 's', resave: false, saveUninitialized: false }))
    .use((request, response) => respond(Object.assign(request.session, { user: 'ann' }) && request, response))
    .use(onError);
  const server = app.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const socket = net.connect((server.address() as AddressInfo).port, '127.0.0.1');
  onTestFinished(async () => {
    spy.mockRestore();
    socket.destroy();
    server.close();
    await kv.close();
  });
  const seen = { received: '', errors, commit: (failure?: Error) => waiting.shift()!(failure) };
  socket.setEncoding('utf8').on('data', (text: string) => (seen.received += text));
  socket.write('GET / HTTP/1.1\r\nHost: shop\r\n\r\n');
  await vi.waitUntil(() => waiting.length > 0, { timeout: 30_000, interval: 5 });
  return seen;
}

const patient = { timeout: 30_000, interval: 5 };
const responses: Record<string, (request: Request, response: Response) => void> = {
  'a redirect': (_request, response) => response.redirect('/last'),
  'a body after writeHead': (_request, response) => void response.writeHead(302).end('last'),
  'a large body': (_request, response) => void response.send(`${'x'.repeat(4 * 2 ** 20)}last`),
};

test.for(Object.keys(responses))('%s waits for its save', async (name) => {
  const seen = await login(responses[name]!);
  await sleep(50);
  expect(seen.received).toBe('');
  seen.commit();
  await expect.poll(() => /last(\r\n0\r\n\r\n)?$/.test(seen.received.slice(-20)), patient).toBe(true);
});

test('a failed save releases the response, and reaches the error handler', async () => {
  const seen = await login(responses['a redirect']!);
  const failure = new Error('no quorum');
  seen.commit(failure);
  await expect.poll(() => [seen.errors, seen.received.endsWith('last')], patient).toEqual([[failure], true]);
});

test('a stream goes on during a save', async () => {
  const seen = await login((request, response) => {
    response.write('first');
    request.session.save();
    response.write('second');
  });
  await expect.poll(() => seen.received, patient).toContain('second');
});

test('a stream begins after an earlier save', async () => {
  const seen = await login((request, response) => {
    request.session.save();
    response.write('first');
  });
  seen.commit();
  await expect.poll(() => seen.received, patient).toContain('first');
});

test('a save after the end of a large response does not hold back its last byte', async () => {
  let isSaving = false;
  const seen = await login((request, response) => {
    request.session.save(() => {
      responses['a large body']!(request, response);
      request.session.save();
      isSaving = true;
    });
  });
  seen.commit();
  await expect.poll(() => isSaving && seen.received.endsWith('last'), patient).toBe(true);
});
