import { CoterieError } from '@coterie/errors';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import {
  decodeCommand,
  featureLevels,
  keptForm,
  levelOf,
  newestFeatureLevel,
  type WriteRequest,
  type WriteResult,
} from '@coterie/kv/commands';
import { MvccStateMachine } from '../../src/machine.js';
import { aCounterRequest, anExpiringAdd, aRequest } from '../../../kv/test/command/request-arbitrary.js';
import { NaiveModel } from '@coterie/kv/testing';
import { LogWriter } from './log-writer.js';
import { MemoryStore } from './memory-store.js';
import { ManualScheduler, VirtualClock } from './virtual-clock.js';

test("a write's result is reconstructed from history, or fails with ERR_RESULT_GONE once compacted", async () => {
  let recalled = 0;
  await fc.assert(
    fc.asyncProperty(
      fc.array(fc.oneof({ weight: 4, arbitrary: aRequest }, anExpiringAdd, { weight: 2, arbitrary: aCounterRequest }), {
        minLength: 1,
        maxLength: 30,
        size: 'max',
      }),
      fc.constantFrom(featureLevels.leasePages, newestFeatureLevel),
      async (requests, level) => {
        const writer = new LogWriter();
        writer.write({ kind: 'raiseLevel', level, members: [] });
        const store = new MemoryStore();
        const machine = new MvccStateMachine({ store, clock: new VirtualClock(), scheduler: new ManualScheduler() });
        const model = new NaiveModel();
        const done: { request: WriteRequest; result: WriteResult }[] = [];
        model.featureLevel = level;
        for (const request of requests.filter((each) => levelOf(each) <= level)) {
          const outcome = model.execute(request);
          const command = decodeCommand(writer.write(request).commands[0]!);
          if (outcome.kind === 'refused' || command.kind !== 'write') continue;
          // As a proposer has it: decoded from the bytes that it sent.
          done.push({ request: command.request, result: outcome });
        }
        for (const entry of writer.log) {
          machine.prepare(entry, () => undefined);
          machine.apply(entry);
        }
        for (const { request, result } of done) {
          if (request.kind === 'compact') continue;
          try {
            expect(await machine.recall(request, keptForm(result) as WriteResult)).toEqual(result);
            recalled++;
          } catch (error) {
            if (!(error instanceof CoterieError)) throw error;
            expect(error).toMatchObject({ code: 'ERR_RESULT_GONE', outcome: 'applied' });
            expect(result.revision - 1).toBeLessThan(machine.compactRevision);
          }
        }
        expect(store.views).toBe(0);
      },
    ),
    { numRuns: 150 },
  );
  expect(recalled).toBeGreaterThan(200);
});

test('an add with a TTL restarts its counter at the deadline, and its result can be reconstructed', async () => {
  const writer = new LogWriter();
  writer.write({ kind: 'raiseLevel', level: newestFeatureLevel, members: [] });
  const model = new NaiveModel();
  const add = (key: string) => ({ kind: 'add', key, delta: 1, max: 2, ttlMs: 1_000 }) as const;
  const txn: WriteRequest = { kind: 'txn', compare: [], success: [add('t'), { kind: 'get', key: 't' }], failure: [] };
  const results = [1_000, 1_999, 2_000, 2_500].map((stampMs) => {
    writer.stampMs = model.leases.nowMs = stampMs;
    writer.write(add('n'), txn);
    return [model.execute(add('n')), model.execute(txn)] as WriteResult[];
  });
  expect(results.map(([sum]) => sum)).toMatchObject([
    { value: 1, remainingMs: 1_000 },
    { value: 2, remainingMs: 1 },
    { value: 1, remainingMs: 1_000 },
    { value: 2, remainingMs: 500 },
  ]);
  const store = new MemoryStore();
  const machine = new MvccStateMachine({ store, clock: new VirtualClock(), scheduler: new ManualScheduler() });
  for (const entry of writer.log) {
    machine.prepare(entry, () => undefined);
    machine.apply(entry);
  }
  expect(machine.revision).toBe(results[3]![1]!.revision);
  for (const [, result] of results) expect(await machine.recall(txn, keptForm(result!) as WriteResult)).toEqual(result);
});

test('an add of 0 with restartTtl keeps the value of a key whose deadline has passed', () => {
  const writer = new LogWriter();
  writer.write({ kind: 'raiseLevel', level: newestFeatureLevel, members: [] });
  const add = (key: string, delta: number) => ({ kind: 'add', key, delta, ttlMs: 1_000, restartTtl: true }) as const;
  writer.write(add('kept', 7), add('counted', 7));
  writer.stampMs += 1_000;
  writer.write(add('kept', 0), add('counted', 1));
  const store = new MemoryStore();
  const machine = new MvccStateMachine({ store, clock: new VirtualClock(), scheduler: new ManualScheduler() });
  for (const entry of writer.log) {
    machine.prepare(entry, () => undefined);
    machine.apply(entry);
  }
  expect(['kept', 'counted'].map((key) => Buffer.from(store.lookup(key)!.value).toString())).toEqual(['7', '1']);
});
