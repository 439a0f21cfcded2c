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
type Name = (typeof names)[number];
const isUser = (name: Name): boolean => name === 'server' || name === 'worker';
const isStore = (name: Name): boolean => name.endsWith('store');

function orders<T>(items: readonly T[]): T[][] {
  if (items.length === 0) return [[]];
  return items.flatMap((first) => orders(items.filter((item) => item !== first)).map((rest) => [first, ...rest]));
}

/** Runs a shutdown with one call for each list. @returns when each item began and finished closing, in ms */
async function shutDown(lists: readonly (readonly Name[])[], workerMs = 30) {
  const times = new Map<Name, { began: number; finished: number }>();
  const signalAt = performance.now();
  const closer = (name: Name, ms: number) => async (): Promise<void> => {
    const time = { began: performance.now() - signalAt, finished: Infinity };
    times.set(name, time);
    await new Promise((resolve) => setTimeout(resolve, ms));
    time.finished = performance.now() - signalAt;
  };
  const server = http.createServer();
  const items: Record<Name, Closing> = {
    server: { server, close: closer('server', 10) } as Closing,
    worker: { [Symbol.for('coterie.worker')]: true, close: closer('worker', workerMs) },
    store: Object.assign(createKv(new ModelEngine()), { close: closer('store', 5) }),
    'second store': Object.assign(createKv(new ModelEngine()), { close: closer('second store', 5) }),
    database: { close: closer('database', 5) },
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

test.each(orders(names).map((order) => [order.join(', '), order] as const))(
  'the server and the worker close before the stores, and nothing else moves: %s',
  async (_, order) => {
    // One list, and each way to split it between two calls.
    for (let split = 0; split < order.length; split++) {
      const lists = [order.slice(0, split), order.slice(split)];
      const times = await shutDown(lists);
      const expectOrder = (first: Name, then: Name): void =>
        expect(times.get(first)!.finished, `${first}, then ${then}, in ${JSON.stringify(lists)}`).toBeLessThanOrEqual(
          times.get(then)!.began,
        );
      for (const user of names.filter(isUser)) for (const store of names.filter(isStore)) expectOrder(user, store);
      for (const list of lists)
        for (const [at, first] of list.entries())
          for (const then of list.slice(at + 1)) {
            const mayMove = isUser(then) && !isUser(first) && list.slice(0, at + 1).some(isStore);
            if (!mayMove) expectOrder(first, then);
          }
    }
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
