import { readFileSync } from 'node:fs';
import type { TransportCaller, TransportHandler } from '@coterie/raft';
import { afterEach, expect, test, vi } from 'vitest';
import { WsTransport, type WsTransportOptions } from '../src/index.js';

const opened: WsTransport[] = [];
afterEach(() => Promise.all(opened.splice(0).map((transport) => transport.close())));
const { signal } = new AbortController();
const secrets = ['the secret of the cluster'];

/** Answers each request with the caller's credential. */
async function open(name: string, options: Partial<WsTransportOptions> = {}, clusterId = 'x'): Promise<WsTransport> {
  const transport = new WsTransport({ listen: { port: 0 }, ...options });
  opened.push(transport);
  const none = (): undefined => undefined;
  const handler: TransportHandler = {
    self: { id: 1, name, address: '' },
    clusterId,
    onMessages: none,
    onBytes: none,
    onUnreachable: none,
    onSnapshot: () => Promise.reject(new Error('none')),
    onRequest: ({ credential }: TransportCaller) => Buffer.from(credential),
  };
  await transport.start(handler);
  return transport;
}

async function ask(from: WsTransport, to: WsTransport, target: object = { anyName: true }): Promise<string> {
  const response = await from.request({ address: to.address!, ...target }, Uint8Array.of(1), { signal });
  return Buffer.from(response).toString();
}

function certified(file: string): Partial<WsTransportOptions> {
  const read = (name: string): Buffer => readFileSync(new URL(`fixtures/${name}`, import.meta.url));
  const tls = { cert: read(`${file}.crt`), key: read(`${file}.key`), ca: read('ca.crt') };
  return { tls, listen: { port: 0, tls: { ...tls, requestCert: true } }, checkNames: true };
}

test('a request needs the cluster id and secret; a lenient listener treats no secret as untrusted', async () => {
  const [strict, lenient] = [await open('a', { secrets }), await open('b', { secrets, lenient: true })];
  const plain = await open('c');
  expect([await ask(lenient, strict), await ask(plain, lenient), await ask(plain, plain)]).toEqual([
    'cluster',
    'none',
    'cluster',
  ]);
  await expect(ask(plain, strict)).rejects.toThrow(/secret is missing/);
  await expect(ask(await open('d', {}, 'y'), plain)).rejects.toThrow(/another cluster/);
});

test("a caller's certificate authenticates it by its name, or by the host at which that name is listed", async () => {
  const n1 = await open('n1', certified('n1'));
  const other = await open('other', certified('n3'));
  expect([await ask(await open('n2', certified('n2')), n1), await ask(other, n1)]).toEqual(['name', 'none']);
  const lookup: WsTransportOptions['lookup'] = (_host, _options, done) => done(new Error('unknown'), '');
  const listing = await open('n1', { ...certified('n1'), lookup });
  listing.setPeers([{ id: 2, name: 'other', address: 'wss://n3:1' }]);
  expect(await ask(other, listing)).toBe('host');
});

test("a listener's certificate must name the dialed host, the expected peer or (anyName) the listener", async () => {
  const [n1, n2] = [await open('n1', certified('n1')), await open('n2', certified('n2'))];
  expect(await ask(n2, n1, { name: 'n1' })).toBe('name');
  await expect(ask(n2, n1, {})).rejects.toThrow(/TLS handshake failed/);
  await expect(ask(n2, await open('n1', certified('n3')))).rejects.toThrow(/neither for that host nor for its name/);
});

test('a host name is resolved again at every dial', async () => {
  const asked: string[] = [];
  const lookup: WsTransportOptions['lookup'] = (host, { all }, done) => {
    asked.push(host);
    if (all === true) done(null, [{ address: '127.0.0.1', family: 4 }]);
    else done(null, '127.0.0.1', 4);
  };
  const [a, b] = [await open('a', { lookup, insecure: true }), await open('b')];
  const address = b.address!.replace('127.0.0.1', 'b.test');
  for (let dial = 0; dial < 2; dial++) await ask(a, b, { address });
  expect(asked).toEqual(['b.test', 'b.test']);
});

test('dials share a slow lookup, and its late answer serves the next dial', async () => {
  const pending: (() => void)[] = [];
  const lookup: WsTransportOptions['lookup'] = (_host, { all }, done) =>
    void pending.push(() => done(null, all === true ? [{ address: '127.0.0.1', family: 4 }] : '127.0.0.1', 4));
  const [a, b] = [await open('a', { lookup, insecure: true, limits: { connectTimeoutMs: 500 } }), await open('b')];
  const address = b.address!.replace('127.0.0.1', 'b.test');
  const failed = (): Promise<void> => expect(ask(a, b, { address })).rejects.toThrow(/within 500 ms/);
  await Promise.all([failed(), failed()]);
  expect(pending).toHaveLength(1);
  pending[0]!();
  await vi.waitFor(() => ask(a, b, { address }), { timeout: 4000 });
  // The address may have changed since.
  expect(pending).toHaveLength(2);
});
