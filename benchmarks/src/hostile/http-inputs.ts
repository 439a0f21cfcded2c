import { times, type Attempt, type Input } from './input.js';
import { host } from './served-cluster.js';

async function call(attempt: Attempt, name: string, body: string, count = 1, missingBytes = 0): Promise<void> {
  const [headers, bytes] = [await attempt.consoleHeaders(), Buffer.from(body)];
  const path = `/console/console-api/${name}`;
  await Promise.all(times(count, () => attempt.post(attempt.cluster.ports.http, path, headers, bytes, missingBytes)));
}

/** A write of a new key, with a field that the call does not use. */
const putWith = (extra: string): string =>
  `{"key":"new/${performance.now()}","text":"v","hex":false,"ifRevision":0,"name":${extra}}`;

/** Sends requests on many connections without waiting for the responses, and reads none. */
async function pipeline(attempt: Attempt, port: number, connections = 50, count = 50_000): Promise<void> {
  const requests = Buffer.from('GET /metrics HTTP/1.1\r\nhost:a\r\n\r\n'.repeat(count));
  for (const socket of await Promise.all(times(connections, () => attempt.socket(port, false)))) socket.write(requests);
  await attempt.hold();
}

/** Sends a body in one-byte chunks on each connection. */
function chunked(port: 'etcd' | 'http' | 'client', path: string, connections: number, chunks: number): Input['send'] {
  return async (attempt) => {
    const at = attempt.cluster.ports[port];
    const credentials = await (port === 'etcd' ? attempt.etcdHeaders() : attempt.consoleHeaders());
    const headers = Object.entries({ host: `${host}:${at}`, 'transfer-encoding': 'chunked', ...credentials });
    const head = `POST ${path} HTTP/1.1\r\n${headers.map(([name, value]) => `${name}: ${value}\r\n`).join('')}\r\n`;
    const request = Buffer.from(head + '1\r\n \r\n'.repeat(chunks));
    for (const socket of await Promise.all(times(connections, () => attempt.socket(at)))) socket.write(request);
    await attempt.hold();
  };
}

/** Opens WebSockets without authenticating, and repeats a frame on each. */
function frames(first: readonly number[], repeated: readonly number[]): Input['send'] {
  return async (attempt) => {
    const headers = { connection: 'upgrade', upgrade: 'websocket', 'sec-websocket-version': 13 };
    const lines = Object.entries({ host, ...headers, 'sec-websocket-key': `${'A'.repeat(22)}==` });
    const upgrade = async () => {
      const socket = await attempt.socket(attempt.cluster.ports.client);
      socket.write(`GET / HTTP/1.1\r\n${lines.map(([name, value]) => `${name}: ${value}\r\n`).join('')}\r\n`);
      await new Promise((resolve) => socket.once('data', resolve).once('close', resolve));
      return socket;
    };
    const flood = Buffer.concat([Buffer.from(first), Buffer.alloc(200_000, Buffer.from(repeated))]);
    for (const socket of await Promise.all(times(200, upgrade))) socket.write(flood);
    await attempt.hold();
  };
}

const accounts = [undefined, 'writer'] as const;
const limit = /limit/;

/** Inputs for the console, and for the listeners that speak HTTP without credentials. */
export const httpInputs: readonly Input[] = [
  {
    name: 'console-nested-field',
    accounts,
    limit,
    send: (attempt) => call(attempt, 'put', putWith('['.repeat(100_000) + ']'.repeat(100_000))),
  },
  {
    name: 'console-unused-field',
    accounts,
    limit,
    send: (attempt) => call(attempt, 'put', putWith(`"${'x'.repeat(3 << 20)}"`)),
  },
  {
    name: 'console-unfinished-bodies',
    accounts,
    limit,
    send: (attempt) => call(attempt, 'put', ' '.repeat(4_000_000), 64, 1).then(() => attempt.hold()),
  },
  {
    name: 'console-8-mb-body',
    accounts,
    limit,
    send: (attempt) => call(attempt, 'put', putWith(`[${'{},'.repeat(2_660_000)}{}]`)),
  },
  {
    name: 'console-100000-edits',
    accounts,
    limit,
    refused: true,
    send(attempt) {
      const edits = times(100_000, (at) => ({ key: `k${at}`, json: '1' }));
      return call(attempt, 'preview', JSON.stringify({ scope: '', namespace: 'shop', edits }));
    },
  },
  { name: 'json-one-byte-chunks', accounts, limit, send: chunked('etcd', '/v3/kv/range', 20, 300_000) },
  { name: 'json-chunks-connections', accounts, limit, send: chunked('etcd', '/v3/kv/range', 400, 11_000) },
  {
    name: 'console-one-byte-chunks',
    accounts,
    limit,
    send: chunked('http', '/console/console-api/sign-in', 20, 300_000),
  },
  {
    name: 'http-one-byte-chunks',
    accounts: [undefined],
    limit: /only GET/,
    send: chunked('http', '/livez', 400, 11_000),
  },
  {
    name: 'peer-one-byte-chunks',
    accounts: [undefined],
    limit: /upgrade is expected/,
    send: chunked('client', '/', 200, 50_000),
  },
  {
    name: 'peer-one-byte-fragments',
    accounts: [undefined],
    send: frames([2, 0x80, 0, 0, 0, 0], [0, 0x81, 0, 0, 0, 0, 1]),
  },
  { name: 'peer-pings', accounts: [undefined], send: frames([], [0x89, 0x80, 0, 0, 0, 0]) },
  {
    name: 'http-idle-connections',
    accounts: [undefined],
    async send(attempt) {
      for (let at = 0; at < 600; at++) (await attempt.socket(attempt.cluster.ports.http)).write('GET /livez HT');
      await attempt.hold();
    },
  },
  { name: 'http-pipelining', accounts: [undefined], send: (attempt) => pipeline(attempt, attempt.cluster.ports.http) },
  { name: 'json-pipelining', accounts: [undefined], send: (attempt) => pipeline(attempt, attempt.cluster.ports.etcd) },
  {
    name: 'json-pipelining-connections',
    accounts: [undefined],
    send: (attempt) => pipeline(attempt, attempt.cluster.ports.etcd, 500, 100),
  },
  {
    name: 'peer-pipelining',
    accounts: [undefined],
    send: (attempt) => pipeline(attempt, attempt.cluster.ports.client),
  },
];
