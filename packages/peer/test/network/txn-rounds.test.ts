import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { PeerEngine } from '../../src/calls/peer-engine.js';
import { ClientHandler } from '../../src/clients/client-handler.js';
import { GatewayUser, Rights, type GatewayEngine } from '../../src/gateway.js';
import { endOfRound, readsMuch, TxnRounds } from '../../src/clients/txn-rounds.js';

function account(cheap = () => false) {
  const submitted: string[] = [];
  let end: (error?: Error) => void;
  const rounds = new TxnRounds(
    () =>
      new Promise<boolean>(
        (resolve, reject) => (end = (error) => (error === undefined ? resolve(cheap()) : reject(error))),
      ),
  );
  const connections = { a: {}, b: {} };
  const add = (name: 'a' | 'b', sequence: number, bytes = 100): boolean =>
    rounds.add(connections[name], {
      sequence,
      commands: 64,
      bytes,
      submit: () => void submitted.push(`${name}${sequence}`),
    });
  const nextRound = async (error?: Error): Promise<string[]> => {
    submitted.length = 0;
    end(error);
    await nextTurn();
    return submitted;
  };
  return { submitted, add, nextRound };
}

test("an account's connections submit batches in shared rounds, each after the previous round ends", async () => {
  const { submitted, add, nextRound } = account();
  for (const sequence of [1, 65, 129, 193]) add('a', sequence);
  add('b', 1);
  expect(submitted).toEqual(['a1']);
  expect(await nextRound()).toEqual(['a65', 'b1']);
  expect(await nextRound(new Error('no leader'))).toEqual(['a129', 'a193']);
});

test('a batch is refused if waiting batches would exceed their byte limit; a resend replaces them', async () => {
  const { add, nextRound } = account();
  expect([1, 65, 129, 193].map((sequence) => add('a', sequence, 16 << 20))).toEqual([true, true, true, false]);
  expect(add('a', 1)).toBe(true);
  expect(await nextRound()).toEqual(['a1']);
});

test('a gateway limits an account to four concurrent range deletes, but does not limit its plain puts', async () => {
  const open: string[] = [];
  let finish!: () => void;
  const finished = new Promise<void>((resolve) => (finish = resolve));
  const write = ({ kind }: { kind: string }) => {
    open.push(kind);
    return finished;
  };
  const rights = new Rights('one', { roles: { '': 'write' } });
  const user = new GatewayUser({ write } as unknown as GatewayEngine, rights);
  const writes = Array.from({ length: 10 }, () => [
    user.write({ kind: 'delete', range: { start: 'a', end: 'b' }, prev: false }),
    user.write({ kind: 'put', key: 'k', value: new Uint8Array(0), prev: false }),
  ]);
  const counts = () => ['delete', 'put'].map((kind) => open.filter((each) => each === kind).length);
  await nextTurn();
  expect(counts()).toEqual([4, 10]);
  finish();
  await Promise.all(writes.flat());
  expect(counts()).toEqual([10, 10]);
});

test('a round submits eight times as many batches only if the previous one succeeded and read little', async () => {
  let cheap = true;
  const { add, nextRound } = account(() => cheap);
  for (let at = 0; at < 50; at++) add('a', 1 + 64 * at);
  expect(await nextRound()).toHaveLength(16);
  expect(await nextRound(new Error('no leader'))).toHaveLength(2);
  expect(await nextRound()).toHaveLength(16);
  cheap = false;
  expect(await nextRound()).toHaveLength(2);
});

test.each([
  [1000, true],
  [4 << 20, false],
])('a round counts as cheap if it reads little (%i bytes: %s)', async (bytes, cheap) => {
  const machine = { replayBytes: 1 << 30 };
  const queue = { write: () => nextTurn().then(() => (machine.replayBytes += bytes)) };
  expect(await endOfRound({ machine, queue } as never)).toBe(cheap);
});

const puts = (prev: boolean) => {
  const put = { kind: 'put', key: 'k', value: new Uint8Array(0), prev } as const;
  return { kind: 'txn', compare: [], success: Array.from({ length: 70 }, () => put), failure: [] } as const;
};

test('a transaction of puts counts as read-heavy only if it asks for the previous values', () => {
  const command = { kind: 'write', session: 1, sequence: 1, ackedBelow: 1 } as const;
  expect([false, true].map((prev) => readsMuch({ ...command, request: puts(prev) }))).toEqual([false, true]);
});

test("a gateway's queued read-heavy write fails at its deadline or abort; plain puts are not queued", async () => {
  const open: { timeoutMs: number | undefined; end: () => void }[] = [];
  const write = (_: unknown, { timeoutMs }: { timeoutMs?: number }) =>
    new Promise<void>((end) => open.push({ timeoutMs, end }));
  const rights = new Rights('one', { roles: { '': 'admin' } });
  const user = new GatewayUser({ write } as unknown as GatewayEngine, rights, {}, 50);
  const abort = new AbortController();
  for (const prev of [true, false, false]) void user.write(puts(prev));
  const aborted = user.write(puts(true), { signal: abort.signal, timeoutMs: 0 });
  const late = user.write(puts(true));
  void user.write(puts(true), { timeoutMs: 60_000 });
  await expect(late).rejects.toMatchObject({ code: 'ERR_TIMEOUT', outcome: 'not-applied' });
  abort.abort();
  await expect(aborted).rejects.toMatchObject({ code: 'ERR_ABORTED', outcome: 'not-applied' });
  expect(open).toHaveLength(3);
  open[0]!.end();
  await nextTurn();
  expect(open).toHaveLength(4);
  expect(open[3]!.timeoutMs).toBeLessThan(60_000);
});

test("a lagging member catches up before it reconstructs the result of a client's committed transaction", async () => {
  const machine = { revision: 1, recall: () => Promise.resolve({ revision: machine.revision }) };
  const engine = { replica: { machine }, fresh: () => nextTurn().then(() => (machine.revision = 5)) };
  const request = { kind: 'txn', compare: [], success: [], failure: [] } as const;
  const kept = { kind: 'txn', revision: 5, succeeded: true, results: [] } as const;
  const handler = new ClientHandler(engine as unknown as PeerEngine);
  expect(await handler.recall({ request, kept })).toEqual({ revision: 5 });
});
