import { once } from 'node:events';
import http, { type IncomingMessage, type RequestListener } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { readRoutes, serviceFor } from '../../src/gateway/routes.js';
import { ask, bodyOf, gateway, serve } from './scene.js';

test('requests are routed by the longest path prefix, with their bodies and x-forwarded-for', async () => {
  const echo =
    (name: string): RequestListener =>
    async (req, res) => {
      const { 'x-forwarded-for': from, traceparent } = req.headers;
      res.end(JSON.stringify({ name, url: req.url, body: await bodyOf(req), from, traceparent }));
    };
  await serve('shop', echo('shop'));
  await serve('pay', echo('pay'));
  const { at } = await gateway('/=shop,/pay=pay');
  const large = 'x'.repeat(300_000);
  const answer = async (path: string, init?: RequestInit) =>
    (await (await fetch(`http://${at}${path}`, init)).json()) as object;
  expect(await answer('/payments')).toMatchObject({ name: 'shop', url: '/payments', from: '127.0.0.1' });
  expect(await answer('/pay/1?a=b', { method: 'POST', body: large })).toMatchObject({
    ...{ name: 'pay', url: '/pay/1?a=b', body: large },
    traceparent: expect.stringMatching(/^00-[0-9a-f]{32}-[0-9a-f]{16}-01$/) as string,
  });
});

test('a GET that an instance drops is retried on another, and a POST gets 200 or 502', async () => {
  let broken = 0;
  await serve('shop', (req) => {
    broken++;
    req.socket.destroy();
  });
  await serve('shop', (_req, res) => res.end('fine'));
  const { at } = await gateway('/=shop');
  for (let n = 0; n < 10; n++) expect(await (await fetch(`http://${at}/`)).text()).toBe('fine');
  expect(broken).toBeGreaterThan(0);
  const posts = await Promise.all(
    Array.from({ length: 10 }, async () => (await fetch(`http://${at}/`, { method: 'POST', body: 'x' })).status),
  );
  expect(new Set(posts).size).toBeLessThanOrEqual(2);
  for (const status of posts) expect([200, 502]).toContain(status);
});

test('a service without instances gives 503, and an unknown route 404', async () => {
  const { at } = await gateway('/none=none');
  const none = await fetch(`http://${at}/none`);
  expect([none.status, none.headers.get('retry-after')]).toEqual([503, '1']);
  expect((await fetch(`http://${at}/else`)).status).toBe(404);
});

test('a body streams in both directions for longer than answerMs', async () => {
  await serve('echo', (req, res) => {
    res.writeHead(200);
    req.pipe(res);
  });
  const { at } = await gateway('/=echo', { answerMs: 50 });
  const request = http.request(`http://${at}/`, { method: 'POST' });
  request.write('0');
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  const parts = response[Symbol.asyncIterator]();
  for (let n = 1; n < 5; n++) {
    expect(String((await parts.next()).value)).toBe(String(n - 1));
    await sleep(20);
    request.write(String(n));
  }
  request.end();
  expect(String((await parts.next()).value)).toBe('4');
  expect((await parts.next()).done).toBe(true);
});

test('hop-by-hop headers are removed, and end-to-end and trace headers are forwarded', async () => {
  await serve('shop', (req, res) => {
    res.writeHead(200, { connection: 'close, x-inner', 'x-inner': '1', 'x-own': '2', 'proxy-authenticate': 'Basic' });
    res.end(JSON.stringify(req.headers));
  });
  const { at } = await gateway('/=shop');
  const traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';
  const headers = {
    ...{ connection: 'keep-alive, x-hop, host', 'x-hop': '1', te: 'trailers', 'proxy-authorization': 'secret' },
    ...{ 'x-forwarded-for': '10.1.1.1', traceparent, tracestate: 'a=b', 'x-end': '3' },
  };
  const response = await ask(at, { headers });
  expect(response.headers).toMatchObject({ 'x-own': '2', connection: 'keep-alive' });
  for (const name of ['x-inner', 'proxy-authenticate']) expect(response.headers).not.toHaveProperty(name);
  const seen = JSON.parse(await bodyOf(response)) as Record<string, string>;
  expect(seen).toMatchObject({ traceparent, tracestate: 'a=b', 'x-end': '3', host: at });
  expect(seen).toMatchObject({ 'x-forwarded-for': '10.1.1.1, 127.0.0.1', 'x-forwarded-proto': 'http' });
  for (const name of ['x-hop', 'te', 'proxy-authorization']) expect(seen).not.toHaveProperty(name);
  const other = await ask(at, { headers: { traceparent: 'nonsense', tracestate: 'a=b' } });
  const made = JSON.parse(await bodyOf(other)) as Record<string, string>;
  expect(made.traceparent).toMatch(/^00-[0-9a-f]{32}-[0-9a-f]{16}-01$/);
  expect(made).not.toHaveProperty('tracestate');
});

test.skipIf(lacks('ipv6'))('an instance may have an IPv6 address', async () => {
  await serve('six', (_req, res) => res.end('six'), '::1');
  const { at } = await gateway('/=six');
  expect(await bodyOf(await ask(at))).toBe('six');
});

test('routes are parsed, and match by host and by whole path segments', () => {
  const routes = readRoutes('/=shop, /pay=pay,api.example.org/=api');
  const cases = { '/': 'shop', '/pay': 'pay', '/pay/x?y': 'pay', '/payments': 'shop' };
  for (const [url, service] of Object.entries(cases)) expect(serviceFor(routes, 'example.org:80', url)).toBe(service);
  expect(serviceFor(routes, 'API.example.org:8080', '/pay')).toBe('api');
  expect(serviceFor(readRoutes('/a=x'), 'h', '/b')).toBeUndefined();
  expect(() => readRoutes('pay')).toThrow("'pay' is no route");
});
