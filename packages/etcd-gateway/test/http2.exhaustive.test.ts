import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { IncomingMessage, type ServerResponse } from 'node:http';
import { connect, type OutgoingHttpHeaders } from 'node:http2';
import { text } from 'node:stream/consumers';
import { connect as connectTls } from 'node:tls';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { serveEtcd, type EtcdOptions } from '../src/index.js';
import { openSolo, serve } from './gateway.js';
import { framed, RawClient } from './raw-client.js';

const fixture = (name: string) => readFileSync(new URL(`../../transport-ws/test/fixtures/${name}`, import.meta.url));
const identityOf = (name: string) => ({
  cert: fixture(`${name}.crt`),
  key: fixture(`${name}.key`),
  ca: fixture('ca.crt'),
});

async function start(options: EtcdOptions = {}, client = 'n2') {
  const { port } = await serveEtcd(await openSolo(), { port: 0, tls: identityOf('n1'), ...options });
  const socket = connectTls({
    host: '127.0.0.1',
    port,
    servername: 'n1',
    ALPNProtocols: ['http/1.1', 'h2'],
    ...identityOf(client),
  });
  onTestFinished(() => void socket.destroy());
  await once(socket, 'secureConnect');
  expect(socket.alpnProtocol).toBe('h2');
  const session = connect('https://n1', { createConnection: () => socket }).on('error', () => undefined);
  // In the order of curl and browsers.
  const open = (method: string, path: string, headers: OutgoingHttpHeaders = {}) =>
    session.request({ ':method': method, ':authority': 'n1', ':path': path, ...headers }).on('error', () => undefined);
  const call = async (method: string, path: string, body?: string): Promise<string> => {
    const stream = open(method, path).end(body);
    return `${(await once(stream, 'response'))[0][':status']} ${await text(stream)}`;
  };
  return { open, call };
}

describe('a client that offers h2 and http/1.1', () => {
  it('gets JSON calls, streams and errors over HTTP/2', async () => {
    const { open, call } = await start();
    const watch = open('POST', '/v3/watch').end('{"create_request":{"key":"YQ=="}}');
    expect(String(await once(watch, 'data'))).toContain('"created":true');
    const event = once(watch, 'data');
    expect(await call('POST', '/v3/kv/put', '{"key":"YQ==","value":"Yg=="}')).toMatch(/^200 .*revision/);
    expect(String(await event)).toContain('"value":"Yg=="');
    expect(await call('POST', '/v3/maintenance/status')).toMatch(/^200 /);
    expect(await call('POST', '/v3/kv/put', '{')).toMatch(/^400 /);
    expect([await call('GET', '/health'), await call('HEAD', '/version')]).toEqual(['200 {"health":"true"}', '200 ']);
    expect(await call('GET', '/other')).toMatch(/^404 /);
  });

  it('needs an account and a listed origin', async () => {
    const { open, call } = await start({}, 'n2-foreign');
    expect(await call('POST', '/v3/kv/put', '{"key":"YQ=="}')).toContain('user name is empty');
    expect((await once(open('GET', '/version', { origin: 'https://page' }), 'response'))[0][':status']).toBe(403);
  });

  it.each(['write', 'end'] as const)(
    'passes on the bodies of 40 requests to a fallback that first calls %s',
    async (first) => {
      const lengths: number[] = [];
      const fallback = (request: IncomingMessage, response: ServerResponse) => {
        void text(request).then(({ length }) => lengths.push(length) && response.end());
        response[first]('accepted');
      };
      const { call } = await start({ fallback });
      const answers = await Promise.all(Array.from({ length: 40 }, () => call('POST', '/own', 'x'.repeat(100_000))));
      expect(new Set(answers)).toEqual(new Set(['200 accepted']));
      await vi.waitFor(() => expect(lengths).toEqual(answers.map(() => 100_000)), 20_000);
    },
  );

  it('reaches a fallback that is written for node:http', async () => {
    const closed = vi.fn();
    const fallback = async (request: IncomingMessage, response: ServerResponse) => {
      const { url, headers, socket } = request;
      socket.setTimeout(0).setNoDelay().setKeepAlive();
      if (url === '/throw') throw new Error('a bug');
      if (url === '/stream') response.on('close', closed).flushHeaders();
      else
        response.end(
          [request instanceof IncomingMessage, headers.host, socket.remoteAddress, await text(request)].join(),
        );
    };
    const { open, call } = await start({ fallback });
    expect(await call('POST', '/own', 'body')).toBe('200 true,n1,127.0.0.1,body');
    expect([await call('HEAD', '/own'), await call('GET', '/throw')]).toEqual(['200 ', expect.stringMatching(/^500 /)]);
    const stream = open('GET', '/stream');
    await once(stream, 'response');
    stream.close();
    await vi.waitFor(() => expect(closed).toHaveBeenCalled(), 20_000);
  });
});

it('refuses a unary gRPC call without a message, but not one with an empty message', async () => {
  const { gateway, client } = await serve();
  const raw = new RawClient(gateway.port);
  expect(await raw.call('Lease/LeaseGrant', Buffer.of())).toMatchObject({ code: 13 });
  expect(await client.call('Lease/LeaseLeases')).not.toHaveProperty('leases');
  expect(await raw.call('Lease/LeaseGrant', framed(Buffer.of()))).toMatchObject({ code: 0 });
});
