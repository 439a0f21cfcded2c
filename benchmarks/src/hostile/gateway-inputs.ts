import { once } from 'node:events';
import http2 from 'node:http2';
import { times, type Attempt, type Input } from './input.js';
import { host } from './served-cluster.js';

/** A length-delimited protobuf field. */
function field(number: number, ...parts: readonly (Buffer | string)[]): Buffer {
  const body = Buffer.concat(parts.map((part) => Buffer.from(part)));
  const head = [(number << 3) | 2];
  for (let rest = body.length; ; rest >>>= 7) {
    head.push(rest < 128 ? rest : (rest & 127) | 128);
    if (rest < 128) return Buffer.concat([Buffer.from(head), body]);
  }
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

const accounts = [undefined, 'reader'] as const;
const operations = /too many operations|limit/;
const memory = /limit/;

export const gatewayInputs: readonly Input[] = [
  {
    ...{ name: 'json-million-compares', accounts, limit: operations, refused: true },
    send: (attempt) => json(attempt, '/v3/kv/txn', `{"compare":[${'{},'.repeat(999_999)}{}]}`),
  },
  {
    ...{ name: 'grpc-million-compares', accounts, limit: operations, refused: true },
    send: (attempt) => calls(attempt, 1, 'KV/Txn', Buffer.alloc(2_000_000, field(1))),
  },
  {
    ...{ name: 'grpc-unfinished-messages', accounts, limit: memory },
    async send(attempt) {
      const open = await grpc(attempt);
      const unfinished = framed(field(1, Buffer.alloc(2_000_000))).subarray(0, -1);
      for (let at = 0; at < 400; at++) open('KV/Range').resume().write(unfinished);
      await attempt.hold();
    },
  },
  {
    ...{ name: 'json-unfinished-bodies', accounts, limit: memory },
    async send(attempt) {
      const [headers, body] = [await attempt.etcdHeaders(), Buffer.alloc(3_000_000, ' ')];
      await Promise.all(times(300, () => attempt.post(attempt.cluster.ports.etcd, '/v3/kv/range', headers, body, 1)));
      await attempt.hold();
    },
  },
  {
    ...{ name: 'json-trickling-headers', accounts: [undefined] },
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
    ...{ name: 'grpc-eight-ranges', accounts, limit: memory },
    send: (attempt) => calls(attempt, 8, 'KV/Range', smallRange),
  },
  {
    ...{ name: 'grpc-txn-of-ranges', accounts, limit: memory },
    send: (attempt) => calls(attempt, 1, 'KV/Txn', Buffer.concat(times(16, () => field(2, field(1, smallRange))))),
  },
  {
    ...{ name: 'json-200-mb-range', accounts, limit: memory },
    send: (attempt) =>
      json(attempt, '/v3/kv/range', JSON.stringify({ key: base64('large/'), range_end: base64('large0') })),
  },
  {
    ...{ name: 'grpc-unread-ranges', accounts: ['reader'], limit: memory },
    async send(attempt) {
      const open = await grpc(attempt);
      for (let at = 0; at < 100; at++) open('KV/Range').end(framed(smallRange));
      await attempt.hold();
    },
  },
  {
    ...{ name: 'grpc-cancelled-streams', accounts },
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
    ...{ name: 'grpc-reset-flood', accounts, limit: memory },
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
