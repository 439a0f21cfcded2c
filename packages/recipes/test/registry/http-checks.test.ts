import { readFileSync } from 'node:fs';
import http from 'node:http';
import { type Check, createRegistry } from '@coterie/recipes';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { failure, World } from '../world.js';
import { listen } from './servers.js';

type HttpOptions = Omit<Extract<Check, { type: 'http' }>, 'type'>;

const fixture = (name: string) => readFileSync(new URL(`../../../transport-ws/test/fixtures/${name}`, import.meta.url));
const tls = { cert: fixture('localhost-cert.pem'), key: fixture('localhost-key.pem') };
const patiently = { interval: 5, timeout: 30_000 };

/** Registers an instance with one HTTP check, and waits for the first result. */
async function checked(port: number, options: HttpOptions) {
  const { kv } = new World().process('a');
  const logged: string[] = [];
  const log = (...parts: unknown[]) => logged.push(JSON.stringify(parts));
  const registry = createRegistry(kv, { logger: { debug: log, info: log, warn: log, error: log } });
  const checks = [{ type: 'http', timeoutMs: 30_000, ...options } as const];
  const registration = await registry.register({ name: 'x', id: 'a', address: '127.0.0.1', port, checks });
  onTestFinished(() => registration.close());
  await vi.waitUntil(() => registration.status === 'passing' || logged.length > 0, patiently);
  return { status: registration.status, logged, stored: await kv.get('~recipes/service/x/a') };
}

describe('an HTTP check', () => {
  test('fails on a redirect, and logs its target without secrets', async () => {
    const port = await listen(({ url, headers }, response) => {
      const location = `http://user:secret@${headers.host}/login?token=secret`;
      response.writeHead(url === '/health' ? 302 : 200, { location }).end();
    });
    const { status, logged } = await checked(port, { url: '/health' });
    expect([status, logged]).toEqual(['critical', [expect.stringMatching(/302.*redirects.*\/login\)/)]]);
    expect(logged[0]).not.toContain('secret');
  });

  test.each([
    ['p%40ss%C3%A4', 'p@ssä', 'passing'],
    ['100%', '100%', 'passing'],
    ['wrong', 'right', 'critical'],
  ])('sends the password %s as basic authentication, and neither logs nor stores it', async (given, wanted, result) => {
    const expected = `Basic ${Buffer.from(`user:${wanted}`).toString('base64')}`;
    const port = await listen(({ headers }, response) =>
      response.writeHead(headers.authorization === expected ? 200 : 401).end(),
    );
    const { status, ...output } = await checked(port, { url: `http://user:${given}@127.0.0.1:${port}/` });
    expect(status).toBe(result);
    expect(JSON.stringify(output)).not.toContain(given);
  });

  test('uses neither fetch nor the global agent, which may have a proxy', async () => {
    const spies = [vi.spyOn(globalThis, 'fetch'), vi.spyOn(http.globalAgent, 'createConnection')];
    onTestFinished(() => void vi.restoreAllMocks());
    const port = await listen((_, response) => response.end());
    expect((await checked(port, { url: '/' })).status).toBe('passing');
    for (const spy of spies) expect(spy).not.toHaveBeenCalled();
  });

  test('passes without waiting for an endless body, and closes the connection', async () => {
    let closed = false;
    const port = await listen((_, response) => response.on('close', () => (closed = true)).write('x'));
    expect((await checked(port, { url: '/' })).status).toBe('passing');
    await vi.waitUntil(() => closed, patiently);
  });

  test('logs each new reason for a failure once', async () => {
    let requests = 0;
    const port = await listen((_, response) => response.writeHead(++requests < 3 ? 503 : 401).end());
    const { logged } = await checked(port, { url: '/', intervalMs: 1 });
    await vi.waitUntil(() => requests > 5, patiently);
    expect(logged).toEqual([expect.stringContaining('503'), expect.stringContaining('401')]);
  });

  test('logs the certificate error', async () => {
    const port = await listen((_, response) => response.end(), tls);
    const { logged } = await checked(port, { url: `https://127.0.0.1:${port}/`, ca: fixture('ca.crt') });
    expect(logged).toEqual([expect.stringMatching(/self.signed certificate.*DEPTH_ZERO_SELF_SIGNED_CERT/)]);
  });

  const saved = `\ufeff${tls.cert.toString().replaceAll('\n', '\r\n')}\r\n`;
  test.each([
    ['a buffer', tls.cert],
    ['a list', [fixture('ca.crt'), tls.cert.toString()]],
    ['a bundle', Buffer.concat([fixture('ca.crt'), tls.cert])],
    ['text with a BOM and CRLF', saved],
    ['bytes with a BOM and CRLF', Buffer.from(saved)],
  ])('trusts a ca given as %s', async (_, ca) => {
    const port = await listen((_request, response) => response.end(), tls);
    expect((await checked(port, { url: `https://127.0.0.1:${port}/`, ca })).status).toBe('passing');
  });

  test.each([
    ['with a BOM', Buffer.from(saved, 'utf16le')],
    ['without a BOM', Buffer.from(saved.slice(1), 'utf16le')],
    ['read as UTF-8', Buffer.from(saved, 'utf16le').toString()],
  ])('refuses a ca in UTF-16 %s', async (_, ca) => {
    await expect(checked(1, { url: 'https://127.0.0.1:1/', ca })).rejects.toThrow('save the file as UTF-8');
  });

  test.each([
    ['ca', { url: 'https://127.0.0.1:1/', ca: './ca.pem' }],
    ['ca', { url: 'https://127.0.0.1:1/', ca: [] }],
    ['ca', { url: 'https://127.0.0.1:1/', ca: tls.cert.toString().replace(/\n.{64}/, '') }],
    ['ca', { url: '/', ca: tls.cert }],
    ['url', { url: 'ftp://user:secret@127.0.0.1/' }],
    ['url', { url: 'http://user:secret/@127.0.0.1/' }],
  ])('refuses a bad %s without quoting it', async (name, options) => {
    const error = await failure(checked(1, options));
    expect(error).toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument: `checks[0].${name}` });
    expect(error.stack).not.toContain('secret');
  });
});
