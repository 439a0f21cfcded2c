import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { encodeWrite, type Operation } from '@coterie/kv/commands';
import { MemberDialler } from '@coterie/transport-ws/parts';
import type { ClientPort } from '@coterie/transport-ws';
import { cmp, op, type AnyOp, type TxnSpec } from 'coterie';
import { times, type Attempt, type Input } from './input.js';
import { clusterId, secretOf } from './served-cluster.js';

const ignore = (): void => undefined;
const logger = { debug: ignore, info: ignore, warn: ignore, error: ignore };
/** WebSocket frames with a mask of zeros (RFC 6455 §5.2). */
const ping = Buffer.from([0x89, 0x80, 0, 0, 0, 0]);
function frameHead(length: number): Buffer {
  const head = Buffer.from([0x82, 0xff, ...times(12, () => 0)]);
  head.writeUInt32BE(length, 6);
  return head;
}

/** An authenticated connection of `connect()`'s protocol, without the client's own limits. */
async function dial(attempt: Attempt): Promise<{ port: ClientPort; socket: Socket }> {
  const { account: name = '', cluster } = attempt;
  const timeouts = { dialTimeoutMs: 20_000, keepAliveMs: 600_000 };
  const dialler = new MemberDialler({
    clusterId,
    name,
    secrets: [secretOf(name)],
    insecure: false,
    logger,
    ...timeouts,
  });
  attempt.defer(() => dialler.close(0));
  const sockets: Socket[] = [];
  const created = (message: unknown): void => void sockets.push((message as { socket: Socket }).socket);
  subscribe('net.client.socket', created);
  const { port } = await dialler
    .dial(cluster.url, new AbortController().signal)
    .finally(() => unsubscribe('net.client.socket', created));
  port.on('message', (message) => {
    const { error } = message as { error?: { code: string; message: string } };
    if (error !== undefined && error.code !== 'ERR_ABORTED') attempt.refusals.add(error.message);
  });
  // Only a close frame has a reason.
  port.on('close', () => /^4\d{3} /.test(port.whyClosed!) && attempt.refusals.add(port.whyClosed!));
  return { port, socket: sockets.find(({ remotePort }) => remotePort === cluster.ports.client)! };
}

/** Sends the same messages on each connection. One that does not read still pings, so it looks alive. */
function sending(connections: number, reads: boolean, messages: () => readonly unknown[]): Input['send'] {
  return async (attempt) => {
    const dialled = [];
    for (let at = 0; at < connections; at++) dialled.push(await dial(attempt));
    const all = messages();
    for (const { port, socket } of dialled) {
      for (const message of all) port.postMessage(message);
      if (reads) continue;
      socket.pause().resume = () => socket;
      const timer = setInterval(() => socket.write(ping), 500);
      attempt.defer(() => clearInterval(timer));
    }
    await attempt.hold();
    await attempt.hold();
  };
}

const consistency = 'serializable';
const prefix = (name: string) => ({ start: `${name}/`, end: `${name}0` });
const whole = (name: string) => ({ range: prefix(name), reverse: false, keysOnly: false, countOnly: false });
const call = (id: number, method: string, request: unknown): object =>
  ({ kind: 'call', id, method, request, timeoutMs: 0, cancellable: true }) as const;
const range = (id: number, name: string): object => call(id, 'range', { consistency, ...whole(name), limit: 1e6 });
const stream = (id: number, method: string, request: unknown, pulls: number): object[] => [
  { kind: 'open', id, method, request },
  ...times(pulls, () => ({ kind: 'pull', id })),
];
const watch = { ranges: [prefix('large')], prev: false, initial: false, progress: false, overflow: 'resume' };
const txn = (success: readonly Operation[]) => ({ kind: 'txn', compare: [], success, failure: [] }) as const;
/** Sends each stream's second `pull` when its first items have arrived, and then stops reading. */
function pullingTwice(method: string, request: object): Input['send'] {
  return async (attempt) => {
    const { port, socket } = await dial(attempt);
    for (const message of times(2_000, (id) => stream(id, method, request, 1)).flat()) port.postMessage(message);
    await attempt.hold();
    socket.pause().resume = () => socket;
    for (let id = 0; id < 2_000; id++) port.postMessage({ kind: 'pull', id });
    await attempt.hold();
  };
}

const accounts = ['reader'] as const;
const limit = /\(limit \w+\)/;

/** Different ranges that each have nearly all keys of a prefix. */
const from = (name: string, at: number) => ({ gte: `${name}/0${at}`, lt: `${name}0` });
const large = (at: number): string => `large/${at % 200}`;

/** Sends transactions through `connect()`, all at once. */
function transactions(
  name: string,
  refused: boolean,
  count: number,
  spec: (at: number) => TxnSpec<readonly AnyOp[], []>,
): Input {
  return {
    name,
    accounts,
    ...(refused ? { limit: /resultBytes|revisionBytes/, refused } : {}),
    async send(attempt) {
      const client = await attempt.cluster.connect('reader');
      attempt.defer(() => client.close());
      const refuse = (error: unknown): void => void attempt.refusals.add(String(error));
      await Promise.all(times(count, (at) => client.txn(spec(at), { timeoutMs: 100_000 }).catch(refuse)));
    },
  };
}

/** Inputs for the port of `connect()`, of members and of joins. */
export const clientInputs: readonly Input[] = [
  {
    name: 'peer-unfinished-hellos',
    accounts: [undefined],
    async send(attempt) {
      const key = 'sec-websocket-version: 13\r\nsec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==';
      const upgrade = `GET / HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: websocket\r\n${key}\r\n\r\n`;
      const bytes = Buffer.concat([Buffer.from(upgrade), frameHead(16_000_000), Buffer.alloc(15_000_000)]);
      for (let at = 0; at < 300; at++) (await attempt.socket(attempt.cluster.ports.client)).write(bytes);
      await attempt.hold();
    },
  },
  {
    name: 'connect-unfinished-frames',
    accounts,
    async send(attempt) {
      const bytes = Buffer.concat([frameHead(16_000_000), Buffer.alloc(15_000_000)]);
      for (let at = 0; at < 40; at++) (await dial(attempt)).socket.write(bytes);
      await attempt.hold();
    },
  },
  {
    name: 'connect-million-objects',
    accounts,
    limit,
    refused: true,
    send: sending(1, true, () => [call(1, 'status', new Array(5_000_000).fill({}))]),
  },
  {
    name: 'connect-million-operations',
    accounts,
    limit,
    refused: true,
    async send(attempt) {
      const gets = txn(times(128, () => ({ kind: 'get', key: 'k' })));
      const command = encodeWrite(1, 1, 1, txn(times(128, () => txn(times(16, () => gets)))));
      const { port } = await dial(attempt);
      for (const message of stream(1, 'session', {}, 1)) port.postMessage(message);
      await new Promise((resolve) => port.on('message', resolve));
      port.postMessage({ kind: 'notice', id: 0, method: 'submit', request: { commands: times(15, () => command) } });
      await attempt.hold();
      port.postMessage({ kind: 'pull', id: 1 });
      await attempt.hold();
    },
  },
  transactions('connect-txn-of-ranges', true, 1, () => ({ success: times(2, (at) => op.range(from('large', at))) })),
  transactions('connect-txn-of-128-ranges', true, 1, () => ({
    success: times(128, (at) => op.range(from('large', at))),
  })),
  transactions('connect-txn-of-nested-counts', true, 1, () => ({
    success: times(64, (outer) =>
      op.txn({ success: times(64, (at) => op.range(from('small', outer * 64 + at), { countOnly: true })) }),
    ),
  })),
  transactions('connect-txn-of-compares', true, 1, () => ({
    compare: times(128, (at) => cmp.value(from('large', at), '!=', '')),
  })),
  transactions('connect-txn-without-values', false, 1, () => ({
    success: [{ keysOnly: true }, { countOnly: true }].map((options) => op.range({ prefix: 'large/1' }, options)),
  })),
  transactions('connect-many-txns-of-ranges', true, 12, (at) => ({ success: [op.range(from('large', at))] })),
  // Every other one is just below the limit.
  transactions('connect-txns-of-counts', true, 4, (nth) => ({
    success: times(nth % 2 === 0 ? 7 : 80, (at) =>
      op.range({ gte: `small/0${at % 14}`, lt: 'small/18' }, { countOnly: true }),
    ),
  })),
  transactions('connect-txns-of-gets', true, 20, (first) => ({
    success: times(128, (at) => op.get(large(first * 10 + at))),
  })),
  transactions('connect-txns-of-large-results', false, 20, (first) => ({
    success: times(15, (at) => op.get(large(first * 15 + at))),
  })),
  transactions('connect-txns-of-nested-compares', true, 5, () => ({
    success: times(64, (outer) => op.txn({ compare: times(64, (at) => cmp.value(large(outer * 64 + at), '!=', '')) })),
  })),
  { name: 'connect-large-ranges', accounts, send: sending(1, true, () => times(100, (id) => range(id, 'large'))) },
  { name: 'connect-small-entries', accounts, send: sending(8, true, () => times(100, (id) => range(id, 'small'))) },
  { name: 'connect-unread-ranges', accounts, send: sending(40, false, () => times(20, (id) => range(id, 'large'))) },
  {
    name: 'connect-unread-gets',
    accounts,
    send: sending(20, false, () => times(200, (id) => call(id, 'get', { consistency, key: `large/${id}` }))),
  },
  {
    name: 'connect-unread-key-lists',
    accounts,
    send: sending(20, false, () => {
      const request = { consistency, ...whole('large'), limit: 0, keys: times(60, (at) => `large/${at}`) };
      return times(20, (id) => call(id, 'range', request));
    }),
  },
  {
    name: 'connect-unread-statuses',
    accounts,
    limit,
    send: sending(4, false, () => times(100_000, (id) => call(id, 'status', null))),
  },
  {
    name: 'connect-iterations',
    accounts,
    limit,
    send: pullingTwice('iterate', { range: prefix('large'), reverse: false }),
  },
  { name: 'connect-initial-watches', accounts, limit, send: pullingTwice('watch', { ...watch, initial: true }) },
  {
    name: 'connect-waiting-calls',
    accounts,
    limit,
    refused: true,
    send: sending(2, true, () => {
      const request = { consistency, key: 'k', minRevision: 2 ** 40, unused: 'x'.repeat(1_000_000) };
      return times(150, (id) => call(id, 'get', request));
    }),
  },
  {
    name: 'connect-many-watches',
    accounts,
    limit,
    refused: true,
    send: sending(7, true, () => times(16_000, (id) => stream(id, 'watch', watch, 0)).flat()),
  },
  {
    name: 'connect-reused-ids',
    accounts,
    limit,
    send: sending(1, true, () => times(120_000, () => stream(1, 'watch', watch, 0)).flat()),
  },
  {
    name: 'connect-cancelled-ranges',
    accounts,
    limit,
    send: sending(1, true, () => times(30_000, (id) => [range(id, 'large'), { kind: 'cancel', id }]).flat()),
  },
];
