import { once } from 'node:events';
import http2 from 'node:http2';
import type { Readable } from 'node:stream';
import { op } from 'coterie';
import { times, type Attempt, type Input } from './input.js';
import { host, type ServedCluster } from './served-cluster.js';

const varint = (value: number): number[] => (value < 128 ? [value] : [(value & 127) | 128, ...varint(value >>> 7)]);

/** A length-delimited protobuf field. */
function field(number: number, ...parts: readonly (Buffer | string)[]): Buffer {
  const body = Buffer.concat(parts.map((part) => Buffer.from(part)));
  return Buffer.concat([Buffer.from([(number << 3) | 2, ...varint(body.length)]), body]);
}

function framed(message: Buffer): Buffer {
  const head = Buffer.alloc(5);
  head.writeUInt32BE(message.length, 1);
  return Buffer.concat([head, message]);
}

const base64 = (text: string): string => Buffer.from(text).toString('base64');
const smallRange = Buffer.concat([field(1, 'small/'), field(2, 'small0')]);

type Open = (method: string) => http2.ClientHttp2Stream;

/** Opens calls on one gRPC connection, and on a new one after a GOAWAY, as gRPC clients do. */
async function grpc(attempt: Attempt): Promise<Open> {
  const { authorization: token } = await attempt.etcdHeaders();
  let session: http2.ClientHttp2Session | undefined;
  const connect = (): http2.ClientHttp2Session => {
    const made = http2.connect(`http://${host}:${attempt.cluster.ports.etcd}`, { maxSessionMemory: 4_000 });
    attempt.defer(() => made.destroy());
    return made.on('error', () => undefined);
  };
  const record = ({ 'grpc-message': message = '' }: http2.IncomingHttpHeaders): void => {
    if (message !== '') attempt.refusals.add(decodeURIComponent(String(message)));
  };
  const headers = { ':method': 'POST', 'content-type': 'application/grpc', te: 'trailers', ...(token && { token }) };
  return (method) => {
    if (session === undefined || session.closed || session.destroyed) session = connect();
    const stream = session.request({ ...headers, ':path': `/etcdserverpb.${method}` });
    return stream
      .on('error', () => undefined)
      .on('response', record)
      .on('trailers', record);
  };
}

const closed = (stream: http2.ClientHttp2Stream): Promise<unknown> =>
  new Promise((resolve) => stream.resume().once('end', resolve).once('close', resolve));

async function calls(attempt: Attempt, count: number, method: string, message: Buffer): Promise<void> {
  const open = await grpc(attempt);
  await Promise.all(times(count, () => closed(open(method).end(framed(message)))));
}

/** Sends a JSON request, and reads the whole response. */
async function json(attempt: Attempt, path: string, body: string): Promise<void> {
  const headers = { ...(await attempt.etcdHeaders()), connection: 'close' };
  const socket = await attempt.post(attempt.cluster.ports.etcd, path, headers, Buffer.from(body));
  if (!socket.closed) await once(socket, 'close').catch(() => undefined);
}

/** Deletes 60 MB in one revision, once for each cluster. */
const deletions = new WeakMap<ServedCluster, number>();
async function deleteLarge(cluster: ServedCluster): Promise<void> {
  if (deletions.has(cluster)) return;
  const client = await cluster.connect('writer');
  try {
    const time = { timeoutMs: 60_000 };
    for (let at = 0; at < 60; at++) await client.put(`deleted/${at}`, 'v'.repeat(1_000_000), time);
    const { revision } = await client.txn({ success: times(60, (at) => op.delete(`deleted/${at}`)) }, time);
    deletions.set(cluster, revision);
  } finally {
    await client.close();
  }
}

/** Resolves when a watch has delivered the previous values of `deleteLarge`. */
function previousValues(source: Readable): Promise<void> {
  let bytes = 0;
  return new Promise((resolve, reject) => {
    source.on('data', ({ length }: Buffer) => (bytes += length) >= 60_000_000 && resolve());
    source.once('close', () => reject(new Error(`the watch ended after ${bytes} bytes`)));
  });
}

const accounts = [undefined, 'reader'] as const;
const operations = /too many operations|limit/;
const memory = /limit/;

export const gatewayInputs: readonly Input[] = [
  {
    name: 'json-million-compares',
    accounts,
    limit: operations,
    refused: true,
    send: (attempt) => json(attempt, '/v3/kv/txn', `{"compare":[${'{},'.repeat(999_999)}{}]}`),
  },
  {
    name: 'grpc-million-compares',
    accounts,
    limit: operations,
    refused: true,
    send: (attempt) => calls(attempt, 1, 'KV/Txn', Buffer.alloc(2_000_000, field(1))),
  },
  {
    name: 'grpc-unfinished-messages',
    accounts,
    limit: memory,
    async send(attempt) {
      const open = await grpc(attempt);
      const unfinished = framed(field(1, Buffer.alloc(2_000_000))).subarray(0, -1);
      for (let at = 0; at < 400; at++) open('KV/Range').resume().write(unfinished);
      await attempt.hold();
    },
  },
  {
    name: 'json-unfinished-bodies',
    accounts,
    limit: memory,
    async send(attempt) {
      const [headers, body] = [await attempt.etcdHeaders(), Buffer.alloc(3_000_000, ' ')];
      await Promise.all(times(300, () => attempt.post(attempt.cluster.ports.etcd, '/v3/kv/range', headers, body, 1)));
      await attempt.hold();
    },
  },
  {
    name: 'json-trickling-headers',
    accounts: [undefined],
    async send(attempt) {
      const sockets = await Promise.all(times(100, () => attempt.socket(attempt.cluster.ports.etcd, false)));
      for (const socket of sockets) socket.resume().write('POST /v3/kv/range HTTP/1.1\r\nx-slow: ');
      const open = (): typeof sockets => sockets.filter((socket) => !socket.closed);
      for (let round = 0; round < 30 && open().length > 0; round++) {
        for (const socket of open()) socket.write('x');
        await attempt.hold();
      }
      if (open().length > 0) throw new Error('trickling headers did not time out');
    },
  },
  {
    name: 'grpc-eight-ranges',
    accounts,
    limit: memory,
    send: (attempt) => calls(attempt, 8, 'KV/Range', smallRange),
  },
  {
    name: 'grpc-txn-of-ranges',
    accounts,
    limit: memory,
    send: (attempt) => calls(attempt, 1, 'KV/Txn', Buffer.concat(times(16, () => field(2, field(1, smallRange))))),
  },
  {
    name: 'json-200-mb-range',
    accounts,
    limit: memory,
    send: (attempt) =>
      json(attempt, '/v3/kv/range', JSON.stringify({ key: base64('large/'), range_end: base64('large0') })),
  },
  {
    name: 'grpc-unread-ranges',
    accounts: ['reader'],
    limit: memory,
    async send(attempt) {
      const open = await grpc(attempt);
      for (let at = 0; at < 100; at++) open('KV/Range').end(framed(smallRange));
      await attempt.hold();
    },
  },
  {
    name: 'json-watch-large-delete',
    accounts: ['reader'],
    prepare: deleteLarge,
    async send(attempt) {
      const { cluster } = attempt;
      const watch = { key: base64('deleted/'), range_end: base64('deleted0'), start_revision: deletions.get(cluster) };
      const body = Buffer.from(JSON.stringify({ create_request: { ...watch, prev_kv: true } }));
      await previousValues(await attempt.post(cluster.ports.etcd, '/v3/watch', await attempt.etcdHeaders(), body));
    },
  },
  {
    name: 'grpc-watch-large-delete',
    accounts: ['reader'],
    prepare: deleteLarge,
    async send(attempt) {
      const revision = deletions.get(attempt.cluster)!;
      const withPrevious = Buffer.from([3 << 3, ...varint(revision), 6 << 3, 1]);
      const watch = (await grpc(attempt))('Watch/Watch');
      watch.write(framed(field(1, field(1, 'deleted/'), field(2, 'deleted0'), withPrevious)));
      await previousValues(watch);
    },
  },
  {
    name: 'grpc-cancelled-streams',
    accounts,
    async send(attempt) {
      const open = await grpc(attempt);
      const watch = open('Watch/Watch').resume();
      watch.write(framed(field(1, field(1, 'key'))));
      const renewOnce = (): Promise<unknown> => {
        const stream = open('Lease/LeaseKeepAlive');
        stream.once('data', () => stream.close(http2.constants.NGHTTP2_CANCEL)).write(framed(Buffer.from([8, 1])));
        return closed(stream);
      };
      for (let round = 0; round < 200; round++) await Promise.all(times(10, renewOnce));
      if (attempt.account !== undefined && watch.closed) throw new Error('the cancellations ended a watch');
    },
  },
  {
    name: 'grpc-reset-flood',
    accounts,
    limit: memory,
    async send(attempt) {
      const open = await grpc(attempt);
      for (let round = 0; round < 10; round++) {
        const streams = times(500, () => open('KV/Range').end(framed(smallRange)));
        await new Promise(setImmediate);
        for (const stream of streams) stream.close(http2.constants.NGHTTP2_CANCEL);
        await Promise.race([Promise.all(streams.map(closed)), attempt.hold()]);
      }
    },
  },
];
