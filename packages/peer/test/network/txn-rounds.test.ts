import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { PeerEngine } from '../../src/calls/peer-engine.js';
import { ClientHandler } from '../../src/clients/client-handler.js';
import { GatewayUser, Rights, type GatewayEngine } from '../../src/gateway.js';
import { TxnRounds } from '../../src/clients/txn-rounds.js';

function account() {
  const submitted: string[] = [];
  let end: (error?: Error) => void;
  const rounds = new TxnRounds(
    () => new Promise<void>((resolve, reject) => (end = (error) => (error === undefined ? resolve() : reject(error)))),
  );
  const connections = { a: {}, b: {} };
  const add = (name: 'a' | 'b', sequence: number, bytes = 100): boolean =>
    rounds.add(connections[name], {
      sequence,
      commands: 64,
      bytes,
      submit: () => void submitted.push(name + sequence),
    });
  const nextRound = async (error?: Error): Promise<string[]> => {
    submitted.length = 0;
    end(error);
    await nextTurn();
    return submitted;
  };
  return { submitted, add, nextRound };
}

test('connections share a round, and the next one starts when it has been applied or lost', async () => {
  const { submitted, add, nextRound } = account();
  for (const sequence of [1, 65, 129, 193]) add('a', sequence);
  add('b', 1);
  expect(submitted).toEqual(['a1']);
  expect(await nextRound()).toEqual(['a65', 'b1']);
  expect(await nextRound(new Error('no leader'))).toEqual(['a129', 'a193']);
});

test('waiting batches are limited, and a resend replaces them', async () => {
  const { add, nextRound } = account();
  expect([1, 65, 129, 193].map((sequence) => add('a', sequence, 16 << 20))).toEqual([true, true, true, false]);
  expect(add('a', 1)).toBe(true);
  expect(await nextRound()).toEqual(['a1']);
});

test("a gateway's account has four writes with ranges open at a time, and any number of small ones", async () => {
  const open: string[] = [];
  const write = ({ kind }: { kind: string }) => new Promise(() => open.push(kind));
  const rights = new Rights('one', { secret: 'unused', roles: { '': 'write' } });
  const user = new GatewayUser({ write } as unknown as GatewayEngine, {} as never, rights);
  for (let at = 0; at < 10; at++) {
    void user.write({ kind: 'delete', range: { start: 'a', end: 'b' }, prev: false });
    void user.write({ kind: 'put', key: 'k', value: new Uint8Array(0), prev: false });
  }
  await nextTurn();
  expect(['delete', 'put'].map((kind) => open.filter((each) => each === kind).length)).toEqual([4, 10]);
});

test('a member catches up before it reconstructs a result', async () => {
  const machine = { revision: 1, recall: () => Promise.resolve({ revision: machine.revision }) };
  const engine = { replica: { machine }, fresh: () => nextTurn().then(() => (machine.revision = 5)) };
  const request = { kind: 'txn', compare: [], success: [], failure: [] } as const;
  const kept = { kind: 'txn', revision: 5, succeeded: true, results: [] } as const;
  const handler = new ClientHandler(engine as unknown as PeerEngine);
  expect(await handler.recall({ request, kept })).toEqual({ revision: 5 });
});
