import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, onTestFinished } from 'vitest';
import { unimplementedCalls } from '../src/services/unimplemented.js';
import { serve, type Message } from './gateway.js';

const read = (path: string): string => readFileSync(new URL(path, import.meta.url), 'utf8');

async function post(url: string, body: string, method = 'POST'): Promise<Message> {
  const response = await fetch(url, { method, body });
  return { status: response.status, ...((await response.json()) as Message) };
}

describe('the JSON API', () => {
  it('takes POST and PUT, both spellings of names, and omits zero fields', async () => {
    const { url } = (await serve()).gateway;
    const { ID } = await post(`${url}/v3/lease/grant`, '\ufeff{"TTL":"60"}\r\n\r\n');
    await post(`${url}/v3/kv/put`, `{"key":"Zm9v","value":"YmFy","lease":${ID}}`, 'PUT');
    await post(`${url}/v3beta/kv/put`, '{"key":"Zm9w","unknown":"}"}');
    expect(await post(`${url}/v3/kv/range`, '{"key":"AA==","rangeEnd":"AA==","sort_order":"DESCEND"}')).toEqual({
      status: 200,
      header: { cluster_id: expect.any(String), member_id: '1', revision: '3', raft_term: expect.any(String) },
      kvs: [
        { key: 'Zm9w', create_revision: '3', mod_revision: '3', version: '1' },
        { key: 'Zm9v', create_revision: '2', mod_revision: '2', version: '1', value: 'YmFy', lease: ID },
      ],
      count: '2',
    });
    const large = '9000000000000000001';
    expect(await post(`${url}/v3/lease/keepalive`, `{"ID":"${large}"}`)).toMatchObject({ result: { ID: large } });
  });

  it('reports errors with error, message and code, and writes nothing for invalid input', async () => {
    const { gateway, peer } = await serve({ limits: { requestBytes: 1_000 } });
    const put = (body: string) => post(`${gateway.url}/v3/kv/put`, body);
    const text = 'etcdserver: requested lease not found';
    expect(await put('{"key":"YQ==","lease":5}')).toEqual({ status: 404, error: text, message: text, code: 5 });
    const bodies = {
      '{"key":"a b!"}': 'key must be a base64 string',
      '{"key":"YQ==","lease":1.5}': 'lease must be a 64-bit integer',
      '{"key":"YQ==","prev_kv":"no"}': 'prev_kv must be a boolean',
      '{"key":"YQ=="': 'ends inside',
      '{"key":"YQ=="}{}': 'more than one',
      '{key}': 'not valid JSON',
      'key=YQ==': 'must be a JSON object',
      [`{"key":"YQ==","value":"${'A'.repeat(200_000)}"}`]: 'request is too large',
    };
    for (const [body, cause] of Object.entries(bodies))
      expect(await put(body)).toMatchObject({ status: 400, code: 3, message: expect.stringContaining(cause) });
    expect(await peer.get('a')).toBeUndefined();
  });

  it('streams events and progress while the request stays open', async () => {
    const { gateway, peer } = await serve();
    const request = httpRequest(`${gateway.url}/v3/watch`, { method: 'POST' });
    request.write('{"create_request":');
    request.write('{"key":"YQ=="}}');
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    const lines = createInterface(response)[Symbol.asyncIterator]();
    const next = async (): Promise<Message> => JSON.parse((await lines.next()).value as string);
    expect(await next()).toMatchObject({ result: { created: true } });
    await peer.put('other', '');
    request.end('{"progress_request":{}}');
    expect(await next()).toMatchObject({ result: { watch_id: '-1', header: { revision: '2' } } });
    await peer.put('a', '');
    expect(await next()).toMatchObject({ result: { events: [{ kv: { key: 'YQ==' } }] } });
    await gateway.close();
    expect(await next()).toMatchObject({ error: { code: 14, grpc_code: 14, message: 'etcdserver: server stopped' } });
  });

  it('releases the watches of a connection that closes, pipelined ones included', async () => {
    const { gateway, client } = await serve({}, { limits: { watches: 2 } });
    const body = '{"create_request":{"key":"YQ=="}}';
    const socket = connect(gateway.port, '127.0.0.1');
    socket.write(`POST /v3/watch HTTP/1.1\r\nhost: a\r\ncontent-length: ${body.length}\r\n\r\n${body}`.repeat(2));
    await once(socket, 'data');
    socket.destroy();
    const stream = client.stream();
    const create = () => stream.ask({ create_request: { key: 'a' } });
    for (let i = 0; i < 2; i++)
      await expect.poll(create, { interval: 5, timeout: 20_000 }).not.toHaveProperty('canceled');
    expect(await create()).toMatchObject({ canceled: true });
  });
});

describe('the gRPC API', () => {
  it('reports an etcd version that enables watch progress in Kubernetes, and its own version beside it', async () => {
    const { client, gateway } = await serve({ fallback: (_, response) => response.end('"own page"') });
    expect(await client.call('Maintenance/Status')).toMatchObject({ version: '3.5.13', leader: 1 });
    const get = async (path: string): Promise<unknown> => (await fetch(gateway.url + path)).json();
    const coterie = JSON.parse(read('../package.json')).version;
    expect(await get('/version')).toEqual({ etcdserver: '3.5.13', etcdcluster: '3.5.0', coterie });
    expect(await get('/health')).toEqual({ health: 'true' });
    expect(await get('/metrics')).toBe('own page');
    expect(await client.call('grpc.health.v1.Health/Check')).toEqual({ status: 1 });
    expect(await client.stream('grpc.health.v1.Health/Watch').ask({})).toEqual({ status: 1 });
  });

  it('answers each unsupported call with Unimplemented and a reason, and the manual lists them', async () => {
    const { client, gateway } = await serve();
    const page = read('../../../docs/integrations/etcd.md');
    const same = (bytes: Buffer): Buffer => bytes;
    for (const { name, path } of unimplementedCalls()) {
      const method = name.split('/')[1]!;
      const reason = expect.stringMatching(new RegExp(`${method} is not implemented: .+`));
      const error = await new Promise((resolve) =>
        client.grpc.makeUnaryRequest(`/${name}`, same, same, Buffer.of(), resolve),
      );
      expect(error).toMatchObject({ code: 12, details: reason });
      if (path !== '')
        expect(await post(`${gateway.url}/v3/${path}`, '{}')).toMatchObject({ status: 501, error: reason });
      expect(page).toContain(`\`${method}\``);
    }
  });

  it('serves a Go client that sends a URL as its authority, as etcdctl 3.4 does', async () => {
    const { gateway } = await serve();
    const socket = connect(gateway.port, '127.0.0.1');
    onTestFinished(() => void socket.destroy());
    const frame = (type: number, flags: number, stream: number, payload = ''): string =>
      String.fromCharCode(0, 0, payload.length, type, flags, 0, 0, 0, stream) + payload;
    const literal = (index: number, value: string): string => String.fromCharCode(0x40 | index, value.length) + value;
    socket.write(`PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n${frame(4, 0, 0)}`, 'latin1');
    await once(socket, 'data');
    const fields = [
      literal(4, '/etcdserverpb.Maintenance/Status'),
      literal(1, gateway.url),
      literal(31, 'application/grpc'),
    ];
    const request = frame(1, 4, 1, `\x83\x86${fields.join('')}`) + frame(0, 1, 1, '\0\0\0\0\0');
    let received = '';
    socket.on('data', (bytes: Buffer) => (received += bytes.toString('latin1')));
    // An idle client pings before its first request, which here arrives in two parts.
    socket.write(frame(4, 1, 0) + frame(6, 0, 0, 'any ping') + request.slice(0, 20), 'latin1');
    await expect.poll(() => received, { interval: 5, timeout: 20_000 }).toContain('any ping');
    socket.write(request.slice(20), 'latin1');
    await expect.poll(() => received, { interval: 5, timeout: 20_000 }).toContain('3.5.13');
  });

  it('embeds the current .proto files', () => {
    const script = fileURLToPath(new URL('../../../scripts/embed-proto.mjs', import.meta.url));
    expect(read('../src/wire/proto-texts.ts')).toBe(
      execFileSync(process.execPath, [script, '--print'], { encoding: 'utf8' }),
    );
  });
});
