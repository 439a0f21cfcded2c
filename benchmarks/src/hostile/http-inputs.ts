import { times, type Attempt, type Input } from './input.js';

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

const accounts = [undefined, 'writer'] as const;
const limit = /limit/;

/** Inputs for the console, and for the listeners that speak HTTP without credentials. */
export const httpInputs: readonly Input[] = [
  {
    ...{ name: 'console-nested-field', accounts, limit },
    send: (attempt) => call(attempt, 'put', putWith('['.repeat(100_000) + ']'.repeat(100_000))),
  },
  {
    ...{ name: 'console-unused-field', accounts, limit },
    send: (attempt) => call(attempt, 'put', putWith(`"${'x'.repeat(3 << 20)}"`)),
  },
  {
    ...{ name: 'console-unfinished-bodies', accounts, limit },
    send: (attempt) => call(attempt, 'put', ' '.repeat(4_000_000), 64, 1).then(() => attempt.hold()),
  },
  {
    ...{ name: 'console-8-mb-body', accounts, limit },
    send: (attempt) => call(attempt, 'put', putWith(`[${'{},'.repeat(2_660_000)}{}]`)),
  },
  {
    ...{ name: 'console-100000-edits', accounts, limit, refused: true },
    send(attempt) {
      const edits = times(100_000, (at) => ({ key: `k${at}`, json: '1' }));
      return call(attempt, 'preview', JSON.stringify({ scope: '', namespace: 'shop', edits }));
    },
  },
  {
    ...{ name: 'http-idle-connections', accounts: [undefined] },
    async send(attempt) {
      for (let at = 0; at < 600; at++) (await attempt.socket(attempt.cluster.ports.http)).write('GET /livez HT');
      await attempt.hold();
    },
  },
  { name: 'http-pipelining', accounts: [undefined], send: (attempt) => pipeline(attempt, attempt.cluster.ports.http) },
  { name: 'json-pipelining', accounts: [undefined], send: (attempt) => pipeline(attempt, attempt.cluster.ports.etcd) },
  {
    ...{ name: 'json-pipelining-connections', accounts: [undefined] },
    send: (attempt) => pipeline(attempt, attempt.cluster.ports.etcd, 500, 100),
  },
  {
    name: 'peer-pipelining',
    accounts: [undefined],
    send: (attempt) => pipeline(attempt, attempt.cluster.ports.client),
  },
];
