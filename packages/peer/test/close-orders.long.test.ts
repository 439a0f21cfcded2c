import { createKv } from '@coterie/kv';
import { ModelEngine } from '@coterie/kv/testing';
import http from 'node:http';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { closeOnSignals } from '../src/signals/close-on-signals.js';
import type { Closing } from '../src/signals/close-thing.js';

const system = vi.hoisted(() => ({ signal: (): void => undefined, ended: false }));
vi.mock('@coterie/system', async (original) => ({
  ...(await original<object>()),
  onStopRequest: (_signals: unknown, listener: (signal: string) => void) => {
    system.signal = () => listener('SIGTERM');
    return () => undefined;
  },
}));
vi.mock('../src/signals/end-process.js', () => ({
  endBySignal: (_signal: string, removeHandlers: () => void) => {
    removeHandlers();
    system.ended = true;
  },
}));

beforeEach(
  () =>
    void vi.useFakeTimers({ toFake: ['performance', 'setTimeout', 'clearTimeout', 'setInterval', 'clearInterval'] }),
);
afterEach(() => void vi.useRealTimers());

const names = ['server', 'worker', 'store', 'second store', 'database'] as const;
type Name = (typeof names)[number] | 'cleanup';
type Lists = readonly (readonly Name[])[];
const isUser = (name: Name): boolean => name === 'server' || name === 'worker';
const isStore = (name: Name): boolean => name.endsWith('store');

function orders<T>(items: readonly T[]): T[][] {
  if (items.length === 0) return [[]];
  return items.flatMap((first) => orders(items.filter((item) => item !== first)).map((rest) => [first, ...rest]));
}

/** Runs a shutdown with one call for each list. @returns when each item began and finished closing, in ms */
async function shutDown(lists: Lists, workerMs = 30) {
  const times = new Map<Name, { began: number; finished: number }>();
  const signalAt = performance.now();
  const closer = (name: Name, ms: number) => async (): Promise<void> => {
    // Each list that names an item closes it.
    const time = times.get(name) ?? { began: performance.now() - signalAt, finished: Infinity };
    times.set(name, time);
    await new Promise((resolve) => setTimeout(resolve, ms));
    time.finished = Math.min(time.finished, performance.now() - signalAt);
  };
  const server = http.createServer();
  const items: Record<Name, Closing> = {
    server: { server, close: closer('server', 10) } as Closing,
    worker: { [Symbol.for('coterie.worker')]: true, close: closer('worker', workerMs) },
    store: Object.assign(createKv(new ModelEngine()), { close: closer('store', 5) }),
    'second store': Object.assign(createKv(new ModelEngine()), { close: closer('second store', 5) }),
    database: { close: closer('database', 5) },
    cleanup: { close: closer('cleanup', 5) },
  };
  for (const list of lists) {
    const things = list.map((name) => items[name]);
    closeOnSignals(things, { logger: false });
  }
  system.ended = false;
  system.signal();
  while (!system.ended) {
    await vi.advanceTimersByTimeAsync(Math.max(100, workerMs / 20));
    await new Promise((resolve) => setImmediate(resolve));
  }
  return times;
}

/** Each way to give every item to the first call, the second, or both. */
function shares([name, ...rest]: readonly Name[]): [Name[], Name[]][] {
  if (name === undefined) return [[[], []]];
  return shares(rest).flatMap(([first, second]): [Name[], Name[]][] => [
    [[name, ...first], second],
    [first, [name, ...second]],
    [
      [name, ...first],
      [name, ...second],
    ],
  ]);
}

/** Whether `name` is a store, or is listed after one, directly or through an item that two lists share. */
function followsStore(name: Name, lists: Lists): boolean {
  if (isStore(name) || isUser(name)) return isStore(name);
  const earlier = lists.flatMap((list) => list.slice(0, Math.max(0, list.indexOf(name))));
  return earlier.some((each) => followsStore(each, lists));
}

async function expectShutdownOrder(lists: Lists): Promise<void> {
  const times = await shutDown(lists);
  const where = `in ${JSON.stringify(lists)}`;
  const listed = lists.flat();
  for (const name of listed) expect(times.get(name)!.finished, `deadlock of ${name} ${where}`).toBeLessThan(1_000);
  const expectOrder = (first: Name, then: Name): void =>
    expect(times.get(first)!.finished, `${first}, then ${then}, ${where}`).toBeLessThanOrEqual(times.get(then)!.began);
  for (const user of listed.filter(isUser)) for (const store of listed.filter(isStore)) expectOrder(user, store);
  for (const list of lists)
    for (const [at, first] of list.entries())
      for (const then of list.slice(at + 1)) {
        const mayMove = isUser(then) && followsStore(first, lists);
        // It closes when the first list reaches it.
        const isSharedServer = then === 'server' && lists.every((each) => each.includes(then));
        if (!mayMove && !isSharedServer) expectOrder(first, then);
      }
}

const titled = (order: Name[]): [string, Name[]] => [order.join(', '), order];

test.each(orders<Name>(names).map(titled))(
  'the server and the worker close before the stores, and nothing else moves: %s',
  async (_, order) => {
    // One list, and each way to split it between two calls.
    for (let split = 0; split < order.length; split++)
      await expectShutdownOrder([order.slice(0, split), order.slice(split)]);
  },
);

const mixes: Name[][] = [
  ['server', 'store', 'database', 'cleanup'],
  ['server', 'worker', 'store', 'database'],
  ['worker', 'store', 'second store', 'database'],
];

test.each(mixes.flatMap(orders).map(titled))(
  'two calls that share items close in the same order, without a deadlock: %s',
  async (_, order) => {
    for (const lists of shares(order)) await expectShutdownOrder(lists);
  },
);

test.each<[string, Name[][]]>([
  ['its list', [['store', 'worker']]],
  ['another list', [['store'], ['worker']]],
])('a store waits for a stuck worker of %s only for four fifths of the timeout', async (_, lists) => {
  const { began } = (await shutDown(lists, 60_000)).get('store')!;
  expect(began).toBeGreaterThanOrEqual(8_000);
  expect(began).toBeLessThan(8_100);
});
