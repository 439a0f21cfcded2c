import { once } from 'node:events';
import { request, type ServerResponse } from 'node:http';
import { constants } from 'node:http2';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { CoterieError } from '@coterie/errors';
import type { Peer } from '@coterie/peer';
import { gatewayHostOf } from '@coterie/peer/gateway';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { schemaOf } from '../src/wire/schema.js';
import { EtcdClient, serve, type Message } from './gateway.js';
import { framed, RawClient } from './raw-client.js';

const secret = 'a-secret-that-is-long-enough-for-a-test';
const account = { secret, roles: { '': 'write' } } as const;
const clients = { one: account, two: account };
const all = { key: 'k', range_end: 'l' };
const naming = (limit: string): Message => ({ message: expect.stringContaining(`(limit ${limit})`) });

function encoded(method: string, message: object): Uint8Array {
  return schemaOf(`etcdserverpb.${method}`).request.encode(message).finish();
}

async function post(url: string, body: string): Promise<Message> {
  return (await (await fetch(url, { method: 'POST', body })).json()) as Message;
}

async function fill(peer: Peer, keys: number, valueBytes: number): Promise<void> {
  await Promise.all(Array.from({ length: keys }, (_, at) => peer.put(`k${100 + at}`, 'v'.repeat(valueBytes))));
}

describe('a request', () => {
  it('without credentials is refused before its body arrives', async () => {
    const { gateway } = await serve({}, { clients });
    const refusal = { code: 3, message: 'etcdserver: user name is empty' };
    expect(await new RawClient(gateway.port).open('KV/Txn').status).toEqual(refusal);
    const unfinished = request(`${gateway.url}/v3/kv/txn`, { method: 'POST' }).on('error', () => undefined);
    onTestFinished(() => void unfinished.destroy());
    unfinished.write('{');
    expect(await once(unfinished, 'response')).toMatchObject([{ statusCode: 400 }]);
    const login = new RawClient(gateway.port).open('Auth/Authenticate');
    login.stream.write(framed(Buffer.of(), 0, 20_000));
    expect(await login.status).toMatchObject(naming('anonymousRequestBytes'));
  });

  it('is refused at its first field above the limit, whatever follows', async () => {
    const { gateway } = await serve();
    const raw = new RawClient(gateway.port);
    const tooMany = { message: 'etcdserver: too many operations in txn request' };
    const invalidEnd = (fields: string): Buffer => framed(Buffer.from(`${fields.repeat(110_000)}ff`, 'hex'));
    expect(await raw.call('KV/Txn', invalidEnd('0a00'))).toMatchObject(tooMany);
    expect(await raw.call('KV/Put', invalidEnd('7800'))).toMatchObject(naming('requestFields'));
    expect(await post(`${gateway.url}/v3/kv/txn`, `{"compare":[${'{},'.repeat(60_000)}`)).toMatchObject(tooMany);
    expect(await post(`${gateway.url}/v3/kv/put`, `{"a":${'['.repeat(110_000)}`)).toMatchObject(
      naming('requestFields'),
    );
  });

  it('may be compressed, within requestBytes', async () => {
    const { gateway, peer } = await serve({ limits: { requestBytes: 1_000 } });
    const raw = new RawClient(gateway.port);
    const put = (bytes: number, encoding = 'gzip') => {
      const message = encoded('KV/Put', { key: Buffer.from('a'), value: Buffer.alloc(bytes, 'v') });
      return raw.call('KV/Put', framed(gzipSync(message), 1), { 'grpc-encoding': encoding });
    };
    expect(await put(3)).toMatchObject({ code: 0 });
    expect(await put(2_000)).toMatchObject({ code: 8, ...naming('requestBytes') });
    expect(await put(4, 'snappy')).toMatchObject({ code: 12 });
    expect(await peer.get('a')).toMatchObject({ value: 'vvv' });
  });

  it('ends at its deadline, even if it is unfinished', async () => {
    const raw = new RawClient((await serve()).gateway.port);
    expect(await raw.open('KV/Put', { 'grpc-timeout': '10m' }).status).toMatchObject({ code: 4 });
  });
});

describe('the budget', () => {
  it('refuses the unfinished requests of one account, serves the others, and is free again afterwards', async () => {
    const { gateway, client } = await serve({ limits: { memoryBytes: 2 << 20 } }, { clients });
    const token = (await client.login('one', secret)).metadata.get('token')[0] as string;
    const raw = new RawClient(gateway.port);
    const calls = Array.from({ length: 8 }, () => raw.open('KV/Put', { token }));
    for (const { stream } of calls) stream.write(framed(Buffer.alloc(200_000), 0, 300_000));
    expect(await Promise.race(calls.map(({ status }) => status))).toMatchObject({ code: 8, ...naming('memoryBytes') });
    await client.call('KV/Put', { key: 'small' });
    const other = await new EtcdClient(gateway.port).login('two', secret);
    await other.call('KV/Put', { key: 'a', value: 'v'.repeat(100_000) });
    raw.session.destroy();
    const large = () => client.call('KV/Put', { key: 'a', value: 'v'.repeat(600_000) }).catch(() => undefined);
    await expect.poll(large, { timeout: 20_000 }).toHaveProperty('header');
  });

  it('ends the oldest call without credentials to admit a login', async () => {
    const { gateway, client } = await serve({ limits: { memoryBytes: 1 << 20 } }, { clients });
    const raw = new RawClient(gateway.port);
    const calls = Array.from({ length: 17 }, () => raw.open('Auth/Authenticate'));
    expect(await calls[16]!.status).toMatchObject(naming('memoryBytes'));
    await client.login('one', secret);
    expect(await calls[0]!.status).toMatchObject(naming('memoryBytes'));
  });

  it('counts the keys of a lease, and the list of leases', async () => {
    const { client, peer } = await serve({ limits: { memoryBytes: 64 << 10 } });
    await client.call('Lease/LeaseGrant', { ID: 1, TTL: 600 });
    const { engine } = gatewayHostOf(peer);
    await Promise.all(
      Array.from({ length: 250 }, (_, at) => engine.write({ kind: 'grantLease', id: at + 2, ttlMs: 600_000 }, {})),
    );
    for (let at = 0; at < 4; at++) await client.call('KV/Put', { key: String(at).padEnd(4_000), lease: 1 });
    await expect(client.call('Lease/LeaseTimeToLive', { ID: 1, keys: true })).rejects.toMatchObject(
      naming('memoryBytes'),
    );
    await expect(client.call('Lease/LeaseLeases')).rejects.toMatchObject(naming('memoryBytes'));
    expect(await client.call('Lease/LeaseTimeToLive', { ID: 1 })).toMatchObject({ grantedTTL: 600 });
  });

  it('makes counts wait for each other, but not other reads', async () => {
    const { client, peer } = await serve({ limits: { memoryBytes: 4 << 20 } });
    const { engine } = gatewayHostOf(peer);
    const range = engine.range.bind(engine);
    const held: (() => void)[] = [];
    const spy = vi.spyOn(engine, 'range').mockImplementation(async (read, control) => {
      if (read.countOnly) await new Promise<void>((resolve) => held.push(resolve));
      return range(read, control);
    });
    const counts = [1, 2, 3].map(() => client.call('KV/Range', { ...all, count_only: true }));
    await client.call('KV/Range', all);
    expect(held).toHaveLength(1);
    spy.mockRestore();
    held[0]!();
    await Promise.all(counts);
  });

  it('admits writes whose largest possible result exceeds it', async () => {
    const { client, peer } = await serve({ limits: { memoryBytes: 4 << 20 } });
    await fill(peer, 2, 10);
    const success = [{ request_put: { key: 'k2' } }, { request_range: { ...all, limit: 1 } }];
    await Promise.all([1, 2, 3].map(() => client.call('KV/Txn', { success })));
    expect(await client.call('KV/DeleteRange', { ...all, prev_kv: true })).toMatchObject({ deleted: 3 });
  });

  it('makes a burst of small calls wait, also behind many open streams', async () => {
    const { gateway } = await serve({ limits: { memoryBytes: 6 << 20 } });
    const raw = new RawClient(gateway.port);
    for (let at = 0; at < 120; at++) raw.open('Lease/LeaseKeepAlive');
    const body = framed(encoded('KV/Put', { key: Buffer.from('a') }));
    const statuses = await Promise.all(Array.from({ length: 700 }, () => raw.call('KV/Put', body)));
    expect(statuses.filter(({ code }) => code !== 0)).toEqual([]);
  });

  it('admits watches as small calls, and serves concurrent reads beside them', async () => {
    const { client } = await serve({ limits: { memoryBytes: 1 << 20 } });
    const watch = client.stream();
    for (let at = 0; at < 135; at++)
      expect(await watch.ask({ create_request: { key: 'a' } })).not.toHaveProperty('canceled');
    await Promise.all(Array.from({ length: 10 }, () => client.call('KV/Range', { key: 'a' })));
  });

  it('releases what an attempt held when a compaction makes a read start again', async () => {
    const { client, peer } = await serve({ limits: { memoryBytes: 4 << 20 } });
    await fill(peer, 12, 100_000);
    const { engine } = gatewayHostOf(peer);
    const original = engine.range.bind(engine);
    const compacted = new CoterieError('ERR_COMPACTED', { message: 'compacted', compactRevision: 4 });
    let pages = 0;
    vi.spyOn(engine, 'range').mockImplementation((...read) =>
      ++pages <= 12 && pages % 4 === 0 ? Promise.reject(compacted) : original(...read),
    );
    expect(await client.call('KV/Range', all)).toMatchObject({ count: 12 });
  });

  it('counts a response until the client has read it', async () => {
    const { gateway, client, peer } = await serve({ limits: { memoryBytes: 4 << 20 } });
    await fill(peer, 12, 100_000);
    const raw = new RawClient(gateway.port, { initialWindowSize: 0 });
    const { stream } = raw.open('KV/Range');
    stream.end(framed(encoded('KV/Range', { key: Buffer.from('k'), range_end: Buffer.from('l') })));
    await once(stream, 'response');
    await expect(client.call('KV/Range', all)).rejects.toMatchObject({ code: 8, ...naming('memoryBytes') });
    stream.close(constants.NGHTTP2_CANCEL);
    const count = () => client.call('KV/Range', all).catch(() => undefined);
    await expect.poll(count, { timeout: 20_000 }).toMatchObject({ count: 12 });
  });
});

it("keeps one account from using up all of the member's watches", async () => {
  const { gateway } = await serve({}, { clients, limits: { watches: 8 } });
  const streamOf = async (name: string) => (await new EtcdClient(gateway.port).login(name, secret)).stream();
  const [first, second, other] = [await streamOf('one'), await streamOf('one'), await streamOf('two')];
  const create = { create_request: { key: 'a' } };
  for (let at = 0; at < 7; at++) await first.ask(create);
  expect(await second.ask(create)).toMatchObject({ cancel_reason: expect.stringContaining('(limit watches)') });
  expect(await other.ask(create)).not.toHaveProperty('canceled');
  await first.ask({ cancel_request: { watch_id: 0 } });
  expect(await second.ask(create)).not.toHaveProperty('canceled');
});

it('sends ranges that were encoded in pages, also sorted and in nested transactions', async () => {
  const { gateway, client, peer } = await serve();
  await fill(peer, 30, 20_000);
  const keys = Array.from({ length: 30 }, (_, at) => `k${100 + at}`);
  const txn = (range: object): Message => ({
    success: [
      { request_range: { ...range, limit: 20 } },
      { request_txn: { success: [{ request_range: { ...range, sort_target: 3, sort_order: 2 } }] } },
    ],
  });
  const expected = (text: (key: string) => string): Message => {
    const kvs = keys.map((key) => ({ key: text(key), value: text('v'.repeat(20_000)) }));
    const nested = { succeeded: true, responses: [{ response_range: { kvs: [...kvs].reverse() } }] };
    return { responses: [{ response_range: { kvs: kvs.slice(0, 20), more: true } }, { response_txn: nested }] };
  };
  expect(await client.call('KV/Txn', txn(all))).toMatchObject(expected(String));
  const body = JSON.stringify(txn({ key: btoa('k'), range_end: btoa('l') }));
  expect(await post(`${gateway.url}/v3/kv/txn`, body)).toMatchObject(expected(btoa));
});

describe('a connection', () => {
  it('gets a GOAWAY before Node would end it for cancelled streams, and its calls continue', async () => {
    const raw = new RawClient((await serve()).gateway.port);
    const kept = raw.open('KV/Put');
    const streams = Array.from({ length: 1_200 }, () => raw.open('Lease/LeaseKeepAlive').stream);
    await raw.call('Auth/AuthStatus', framed(Buffer.of()));
    const goaway = once(raw.session, 'goaway');
    for (const stream of streams) stream.destroy(new Error('cancelled'));
    expect((await goaway)[0]).toBe(constants.NGHTTP2_NO_ERROR);
    kept.stream.end(framed(encoded('KV/Put', { key: Buffer.from('a') })));
    expect(await kept.status).toMatchObject({ code: 0 });
    expect(raw.session.remoteSettings.initialWindowSize).toBe(2 << 20);
  });

  it('gets its JSON stream closed if it keeps sending after the response', async () => {
    const { session } = new RawClient((await serve()).gateway.port);
    const stream = session.request({ ':method': 'POST', ':path': '/v3/kv/none' });
    expect((await once(stream, 'response'))[0]).toMatchObject({ ':status': 404 });
    await once(stream.resume(), 'close');
  });

  it('that is half closed gets the answer to a probe, and loses a watch', async () => {
    const fallback = (_: unknown, response: ServerResponse) => setTimeout(() => response.end('late'), 50);
    const { gateway } = await serve({ fallback });
    const ask = (head: string) => text(connect(gateway.port, '127.0.0.1').end(head));
    expect(await ask('GET /metrics HTTP/1.0\r\n\r\n')).toMatch(/late$/);
    const body = '{"create_request":{"key":"YQ=="}}';
    // This resolves only if the gateway closes the connection.
    await ask(`POST /v3/watch HTTP/1.1\r\nhost: a\r\ncontent-length: ${body.length}\r\n\r\n${body}`);
  });

  it('may send a body in one-byte chunks, but is closed for that after a refusal', async () => {
    const { gateway, peer } = await serve();
    const send = (path: string, headers: string, body: string) => {
      const socket = connect(gateway.port, '127.0.0.1').on('error', () => undefined);
      socket.write(`POST ${path} HTTP/1.1\r\nhost: a\r\n${headers}transfer-encoding: chunked\r\n\r\n`);
      socket.write(`${body.replace(/./g, '1\r\n$&\r\n')}0\r\n\r\n`);
      return new Promise((resolve) => socket.resume().once('close', resolve));
    };
    const value = Array.from({ length: 10_000 }, (_, at) => at).join();
    const body = JSON.stringify({ key: btoa('a'), value: btoa(value) });
    await send('/v3/kv/put', 'connection: close\r\n', body);
    expect(await peer.get('a')).toMatchObject({ value });
    await send('/v3/no/such/call', '', body);
  });

  it('gets a refusal at the end of its body, and can then be used again', async () => {
    const socket = connect((await serve()).gateway.port, '127.0.0.1');
    onTestFinished(() => void socket.destroy());
    let received = '';
    socket.on('data', (chunk: Buffer) => (received += String(chunk)));
    socket.write('POST /v3/none HTTP/1.1\r\nhost: a\r\ncontent-length: 2\r\n\r\n{');
    await new Promise((resolve) => setTimeout(resolve, 100));
    expect(received).toBe('');
    socket.write('}GET http://a/version HTTP/1.1\r\nhost: a\r\n\r\n');
    await expect.poll(() => received, { timeout: 20_000 }).toMatch(/^HTTP.1.1 404.*HTTP.1.1 200/s);
  });

  it('is refused and closed if its stream of requests stays open', async () => {
    const socket = connect((await serve({}, { clients })).gateway.port, '127.0.0.1');
    socket.write('POST /v3/lease/keepalive HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n');
    expect(await text(socket)).toMatch(/connection: close.*user name is empty/is);
  });

  it('is closed if it pipelines too many requests', async () => {
    const socket = connect((await serve()).gateway.port, '127.0.0.1').on('error', () => undefined);
    socket.write('GET /health HTTP/1.1\r\nhost: a\r\n\r\n'.repeat(100));
    await new Promise((resolve) => socket.resume().once('close', resolve));
    expect(socket.bytesRead).toBe(0);
  });

  it('is closed if it pipelines while other connections have many requests pipelined', async () => {
    let arrived = 0;
    const { gateway } = await serve({ fallback: () => arrived++ });
    const pipelining = (requests: number) => {
      const socket = connect(gateway.port, '127.0.0.1').on('error', () => undefined);
      onTestFinished(() => void socket.destroy());
      socket.resume().write('GET /unanswered HTTP/1.1\r\nhost: a\r\n\r\n'.repeat(requests));
      return socket;
    };
    for (let at = 0; at < 34; at++) pipelining(32);
    await expect.poll(() => arrived, { timeout: 20_000 }).toBe(34 * 32);
    const last = pipelining(32);
    await expect.poll(() => last.closed, { timeout: 20_000 }).toBe(true);
  });

  it('that has not authenticated is evicted for a new one at the connection limit', async () => {
    const { gateway, client } = await serve({ limits: { connections: 3 } }, { clients });
    await (await client.login('one', secret)).call('KV/Put', { key: 'a' });
    const watch = client.stream();
    await watch.ask({ create_request: { key: 'a' } });
    const idle = [0, 1].map(() => connect(gateway.port, '127.0.0.1').on('error', () => undefined));
    const closed = Promise.race(idle.map((socket) => once(socket.resume(), 'close')));
    await Promise.all(idle.map((socket) => once(socket, 'connect')));
    await (await new EtcdClient(gateway.port).login('two', secret)).call('KV/Put', { key: 'a' });
    await closed;
    expect(await watch.next()).toMatchObject({ events: [{ kv: { key: 'a' } }] });
  });
});
