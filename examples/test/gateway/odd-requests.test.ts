import { once } from 'node:events';
import http, { IncomingMessage, type RequestListener } from 'node:http';
import { connect, Socket } from 'node:net';
import { expect, test } from 'vitest';
import { passOn, Unfit } from '../../src/gateway/headers.js';
import { ask, bodyOf, gateway, serve } from './scene.js';

const times = 12;

/** Sends raw text, and `next` once a response has begun. Returns all that is received until the connection ends. */
async function say(at: string, text: string, next?: string): Promise<string> {
  const [host, port] = at.split(':');
  const socket = connect(Number(port), host);
  socket.on('error', () => undefined);
  socket.write(text);
  if (next !== undefined) socket.once('data', () => socket.write(next));
  let answer = '';
  socket.on('data', (part) => (answer += String(part)));
  await once(socket, 'close');
  return answer;
}

const echo: RequestListener = (req, res) => {
  const { method, url, headers } = req;
  void bodyOf(req).then((body) => res.end(`${method} ${url} ${headers.upgrade ?? 'plain'}: ${body}`));
};

test('an HTTP/1.0 request needs no Host header', async () => {
  await serve('shop', echo);
  const { at } = await gateway('/=shop');
  for (let n = 0; n < times; n++)
    expect(await say(at, 'GET /a HTTP/1.0\r\n\r\n')).toMatch(/ 200 OK\r\n.*GET \/a plain: $/s);
});

test('an absolute URL is routed by its host and path, and the gateway answers `OPTIONS *` itself', async () => {
  await serve('api', (req, res) => res.end(`${req.headers.host} ${req.url}`));
  const { at } = await gateway('api.example.org/=api');
  const ask = (what: string) => say(at, `${what} HTTP/1.1\r\nhost: else\r\nconnection: close\r\n\r\n`);
  expect(await ask('GET http://api.example.org:80/a?b')).toMatch(/ 200 OK\r\n.*api\.example\.org:80 \/a\?b/s);
  expect(await ask('GET http://api.example.org?b')).toMatch(/ 200 OK\r\n.*api\.example\.org \/\?b/s);
  expect(await ask('OPTIONS *')).toMatch(/ 204 No Content\r\n/);
});

test('a header that Node would not send is refused before an instance is picked', () => {
  const request = new IncomingMessage(new Socket());
  request.headers['x-lines'] = 'a\nb';
  expect(() => passOn(request)).toThrow(Unfit);
});

test('a response that arrives before the upload ends is forwarded, and is not an instance failure', async () => {
  await serve('shop', (req, res) => {
    if (req.method === 'POST') res.writeHead(413, { 'x-why': 'size' });
    res.end('said');
  });
  const { at } = await gateway('/=shop');
  for (let n = 0; n < times; n++) {
    const response = await ask(at, { method: 'POST', agent: false }, 'x'.repeat(1_000_000));
    expect([response.statusCode, response.headers['x-why'], await bodyOf(response)]).toEqual([413, 'size', 'said']);
  }
  expect(await bodyOf(await ask(at))).toBe('said');
});

test('answerMs does not limit a response that has started, even if the upload ends later', async () => {
  await serve('shop', (req, res) => {
    res.write('begun,');
    req.resume().once('end', () => setTimeout(() => res.end('ended'), 200));
  });
  const { at } = await gateway('/=shop', { answerMs: 50 });
  const request = http.request(`http://${at}/`, { method: 'POST' });
  request.write('x');
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  request.end();
  expect(await bodyOf(response)).toBe('begun,ended');
});

test.each(['h2c', 'TLS/1.0'])('an upgrade to %s is served as plain HTTP, with its body', async (protocol) => {
  await serve('shop', echo);
  const { at } = await gateway('/=shop');
  const asking = `host: a\r\nconnection: upgrade\r\nupgrade: ${protocol}\r\n`;
  const post = `POST /a HTTP/1.1\r\n${asking}content-length: 5\r\n\r\nhello`;
  const last = `GET /b HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n`;
  // Not pipelined: when Node itself declines an upgrade, it drops what came in the same read.
  expect(await say(at, post, last)).toMatch(/ 200 OK\r\n.*POST \/a plain: hello.* 200 OK\r\n.*GET \/b plain: /s);
  const get = `GET /a HTTP/1.1\r\n${asking}\r\n`;
  expect(await say(at, get + last)).toMatch(/ 200 OK\r\n.*GET \/a plain: .* 200 OK\r\n.*GET \/b plain: /s);
  const upload = 'x'.repeat(300_000);
  const headers = { connection: 'upgrade', upgrade: protocol };
  expect(await bodyOf(await ask(at, { method: 'POST', headers }, upload))).toBe(`POST / plain: ${upload}`);
});

test.each(['h2c', 'websocket'])('a POST with an upgrade to %s is not retried', async (protocol) => {
  let taken = 0;
  for (let n = 0; n < 3; n++)
    await serve('shop', (req) => {
      taken++;
      req.socket.destroy();
    });
  const { at } = await gateway('/=shop');
  const headers = { connection: 'upgrade', upgrade: protocol };
  expect([(await ask(at, { method: 'POST', headers })).statusCode, taken]).toEqual([502, 1]);
});
