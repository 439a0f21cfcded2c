import { once } from 'node:events';
import { request, type ClientRequest, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { createConsole } from '@coterie/console';
import { openPeer, type Peer } from '@coterie/peer';
import { gatewayHostOf } from '@coterie/peer/gateway';
import { createConfig } from '@coterie/recipes';
import { configKeysOf } from '@coterie/recipes/layout';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import type { Reads } from '../src/protocol.js';
import { listen, Visitor } from './served-console.js';

let peer: Peer;
let url: string;
let page: Visitor;
let logged: object[];
const headersOf = (user: string) => ({ 'x-coterie-console': '1', 'x-user': user });
const post = (name: string, body: string) => page.send('POST', `/console-api/${name}`, headersOf('ann'), body);

beforeEach(async () => {
  logged = [];
  const ignore = (): void => undefined;
  const info = (fields: object, message: string): void => {
    if (message === 'console action') logged.push(fields);
  };
  const logger = { debug: ignore, info, warn: ignore, error: ignore };
  peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'test', solo: true }, logger });
  const authenticate = ({ headers }: IncomingMessage) => {
    const name = String(headers['x-user'] ?? 'ann');
    return { name, roles: { [name === 'billing' ? 'billing/' : '']: 'write' as const } };
  };
  url = await listen(createConsole(peer, { authenticate }));
  page = new Visitor(url);
});
afterEach(() => peer.close());

/** Starts a request whose body never ends. */
function unfinished(user: string, bytes: number): ClientRequest {
  const sent = request(`${url}/console-api/put`, { method: 'POST', headers: headersOf(user), agent: false });
  onTestFinished(() => void sent.destroy());
  sent.on('error', () => undefined).write(`{"text":"${'x'.repeat(bytes)}`);
  return sent;
}

it('logs a write with only the fields that it used, in bounded size', async () => {
  const deep = '['.repeat(20_000) + ']'.repeat(20_000);
  const key = 'k'.repeat(4_000);
  const body = `{"key":"${key}","ifRevision":0,"namespace":${deep},"name":"${'x'.repeat(3 << 20)}"}`;
  expect((await post('put', body)).status).toBe(200);
  expect(logged.map((fields) => JSON.stringify(fields).length < 1_200)).toEqual([true]);
  expect(logged).toEqual([{ event: 'console', user: 'ann', action: 'put', key: `${key.slice(0, 1_024)}…` }]);
});

it('refuses a body in one-byte chunks, and closes the connection if they continue', async () => {
  const { host, hostname, port } = new URL(url);
  const socket = connect(Number(port), hostname).on('error', () => undefined);
  const head = `host: ${host}\r\nx-coterie-console: 1\r\ntransfer-encoding: chunked`;
  socket.write(`POST /console-api/put HTTP/1.1\r\n${head}\r\n\r\n`);
  let response = '';
  socket.on('data', (chunk: Buffer) => (response += String(chunk)));
  for (let at = 0; at < 5_000 && response === ''; at++) {
    socket.setNoDelay().write('1\r\n \r\n');
    await new Promise(setImmediate);
  }
  await expect.poll(() => response, { timeout: 20_000 }).toMatch(/^HTTP.1.1 413.*limit of \d+ pieces/s);
  socket.write('1\r\n \r\n'.repeat(1_000));
  await expect.poll(() => socket.closed, { timeout: 4_000 }).toBe(true);
});

it('serves every account while one has many unfinished bodies', async () => {
  const small = Array.from({ length: 70 }, () => unfinished('eve', 10));
  const large = Array.from({ length: 20 }, () => unfinished('eve', 1_000_000));
  await Promise.all(small.map((each) => once(each, 'socket')));
  const [refusal] = (await Promise.any(large.map((each) => once(each, 'response')))) as [IncomingMessage];
  expect([refusal.statusCode, await text(refusal)]).toEqual([429, expect.stringContaining('16777216 bytes')]);
  await page.act('put', { key: 'k', text: 'x'.repeat(500_000), ifRevision: 0 });
  expect((await page.call('status', {}, headersOf('eve'))).status).toBe(200);
});

it('serves large requests while the same account uploads slowly', async () => {
  await new Promise((resolve) => unfinished('ann', 1_000_000).write('x', resolve));
  await page.read('status');
  await page.act('put', { key: 'k', text: 'x'.repeat(500_000), ifRevision: 0 });
  expect(await peer.get('k')).toBeDefined();
});

it('refuses a list of namespaces that it has no capacity to read, and does not show them as empty', async () => {
  const draft = await createConfig(peer).namespace('app').draft({ author: 'ann' });
  draft.set('a', 'v'.repeat(100_000));
  await draft.publish({ author: 'ann', comment: 'large' });
  vi.spyOn(gatewayHostOf(peer).engine, 'write').mockReturnValue(new Promise(() => undefined));
  const large = { key: 'k', text: 'x'.repeat(100_000), ifRevision: 0 };
  await Promise.any(Array.from({ length: 10 }, () => page.call('put', large, headersOf('eve'))));
  expect((await page.call('namespaces', {}, headersOf('eve'))).status).toBe(429);
});

it('limits the requests in progress for each account', async () => {
  const watches = Array.from({ length: 70 }, () => page.call('changes', { after: 0 }, headersOf('eve')));
  expect(await Promise.race(watches)).toMatchObject({ status: 429, body: expect.stringContaining('limit of 16') });
  expect(await page.read('status')).toMatchObject({ name: 'a' });
  await Promise.all(watches);
});

it.each([
  ['status', `{"a":[${'{},'.repeat(200_000)}1]}`, '50000 JSON values'],
  ['status', `{"a":${'['.repeat(200_000)}`, '50000 JSON values'],
  ['keys', JSON.stringify({ prefix: '/'.repeat(100_000) }), '16384 characters'],
  ['preview', JSON.stringify({ namespace: 'n', edits: Array(10_001).fill({ key: 'k' }) }), '10000 elements'],
  ['preview', JSON.stringify({ namespace: 'n', edits: [{ key: 'k', json: `[${'1,'.repeat(2e5)}1]` }] }), '50000 JSON'],
])('refuses an oversized %s request, and names the limit (%#)', async (name, body, limit) => {
  expect(await post(name, body)).toMatchObject({ status: 413, body: expect.stringContaining(limit) });
});

it.each([
  ['{"a": 1, "a": 2}', 'duplicate key'],
  ['[{"a": {"b": 1, "\\u0062": 2}}]', 'duplicate key'],
  ['[1, 0.10000000000000000001]', 'rounding'],
  ['1, "b": 2', 'not valid JSON'],
  ['['.repeat(5_000) + ']'.repeat(5_000), '32 levels'],
])('refuses an ambiguous or too deep value (%#)', async (json, cause) => {
  await expect(page.read('preview', { namespace: 'n', edits: [{ key: 'k', json }] })).rejects.toThrow(cause);
});

it('accepts values in any JSON layout', async () => {
  const json = '{ "a:": [1.0, 1e3, -0.5], "b": {"a:": "\\"9007199254740993\\": \\\\"} }';
  const { changes } = await page.read('preview', { namespace: 'n', edits: [{ key: 'k', json }] });
  expect(changes).toMatchObject([{ to: JSON.stringify(JSON.parse(json)) }]);
});

it('stops counting large records at the limit of bytes, and shows deeply nested ones', async () => {
  const record = JSON.stringify({ status: 'passing', meta: 'x'.repeat(900_000) });
  for (let at = 0; at < 8; at++) await peer.put(`~recipes/service/large/${at}`, record);
  await peer.put('~recipes/service/nested/1', `{"status":${'['.repeat(100_000)}${']'.repeat(100_000)}}`);
  expect((await page.read('services')).items.map(({ health }) => health.partial)).toEqual([true, false]);
});

it('pages through large audit entries without losing one', async () => {
  for (let sequence = 1; sequence <= 8; sequence++)
    await peer.put(configKeysOf('n').audits + String(sequence), JSON.stringify({ sequence, comment: 'x'.repeat(1e5) }));
  const sequences: number[] = [];
  for (let from: string | undefined = ''; from !== undefined;) {
    const { items, next }: Reads['audit'][1] = await page.read('audit', { namespace: 'n', from });
    sequences.push(...items.map(({ sequence }) => sequence));
    from = next;
  }
  expect(sequences).toEqual([8, 7, 6, 5, 4, 3, 2, 1]);
});

it("shows a lease's TTL only to a user who may read all its keys", async () => {
  const lease = await peer.lease({ ttlMs: 60_000 });
  await peer.put('billing/k', '', { lease });
  const shown = async (): Promise<unknown> =>
    JSON.parse((await page.call('key', { key: 'billing/k' }, headersOf('billing'))).body);
  expect(await shown()).toHaveProperty('entry.lease.ttlMs', 60_000);
  await peer.put('other', '', { lease });
  expect(await shown()).toHaveProperty('entry.lease', { id: lease.id });
});
