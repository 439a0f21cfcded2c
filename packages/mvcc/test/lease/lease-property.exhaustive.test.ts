import fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { checkRequest, encodeExpireLeases, jobKey, jobOrder, keptForm, keyAlone } from '@coterie/kv/commands';
import {
  newestFeatureLevel,
  prefixRange,
  type KeyRequest,
  type Operation,
  type WriteResult,
} from '@coterie/kv/commands';
import { NaiveModel } from '@coterie/kv/testing';
import {
  aCounterRequest,
  aJobRequest,
  aLeaseRequest,
  anExpiringAdd,
  aRequest,
} from '../../../kv/test/command/request-arbitrary.js';
import { readSetOf } from '../../src/apply/txn/read-set.js';
import { LogWriter } from '../machine/log-writer.js';
import { Replica } from '../machine/replica.js';

/** One step: time passes, the requests are applied as one entry, and the leader checks for expired leases. */
interface Step {
  readonly waitMs: number;
  readonly requests: readonly KeyRequest[];
}

const stepOf = (request: fc.Arbitrary<KeyRequest>): fc.Arbitrary<Step> =>
  fc.record({
    waitMs: fc.oneof(fc.constant(0), fc.integer({ min: 0, max: 300 })),
    requests: fc.array(request, { maxLength: 4 }),
  });
const aStep = stepOf(fc.oneof({ weight: 3, arbitrary: aLeaseRequest }, aRequest, anExpiringAdd, aCounterRequest));
const aJobStep = stepOf(fc.oneof({ weight: 8, arbitrary: aJobRequest }, aLeaseRequest, aRequest));

function valid(request: KeyRequest): boolean {
  try {
    checkRequest(request);
    return true;
  } catch {
    return false;
  }
}

/** Proposes ends until there are none due, as a leader does. */
function endDue(replica: Replica, writer: LogWriter): void {
  for (;;) {
    const due = replica.machine.takeDueLeases(writer.stampMs);
    if (due.length === 0) return;
    // The order is the leader's choice, and shows in the revisions of returned jobs. The model uses that of granting.
    replica.apply(writer.append([encodeExpireLeases(due.toSorted((a, b) => a.generation - b.generation))]));
  }
}

test.each([
  ['keys', aStep, 200],
  ['jobs', aJobStep, 60],
])('leases, their %s and the results of random requests match a naive model', async (_, step, numRuns) => {
  await fc.assert(
    fc.asyncProperty(fc.array(step, { maxLength: 25, size: 'max' }), async (steps) => {
      const writer = new LogWriter();
      const replica = new Replica().apply(...writer.log);
      replica.apply(writer.write({ kind: 'raiseLevel', level: newestFeatureLevel, members: [1, 2, 3, 4] }));
      const model = new NaiveModel();
      model.leases.nowMs = writer.stampMs;
      for (const { waitMs, requests } of steps) {
        const legal = requests.filter(valid);
        writer.stampMs += waitMs;
        model.leases.nowMs = writer.stampMs;
        replica.told.length = 0;
        replica.apply(writer.write(...legal));
        const told = replica.told.map(([, , , outcome]) => outcome);
        expect(told).toEqual(legal.map((request) => model.execute(request)));
        endDue(replica, writer);
        model.expire(writer.stampMs);
        expect(replica.machine.revision).toBe(model.revision);
        expect(await replica.entries()).toEqual(model.live);
        const leases = model.leases.all;
        expect(leases.map(({ id }) => replica.machine.lease(id)?.keys)).toEqual(
          leases.map(({ id }) => model.keysOf(id)),
        );
        expect(((await replica.machine.leases().next()) ?? []).map(({ id, generation }) => [id, generation])).toEqual(
          leases.map(({ id, generation }) => [id, generation]),
        );
      }
    }),
    { numRuns },
  );
});

test('the jobs of a claim whose result was not received are reconstructed from history', async () => {
  const writer = new LogWriter();
  const replica = new Replica().apply(...writer.log);
  const txn = (...success: Operation[]) => ({ kind: 'txn', compare: [], success, failure: [] }) as const;
  const add = (id: string): Operation => {
    const key = jobKey({ queue: 'q/', state: 'waiting', order: jobOrder(0), id, losses: 0 });
    return { kind: 'put', key, value: Buffer.from(id), prev: false, enqueue: true };
  };
  const range = prefixRange('q/waiting/');
  const claim = txn(add('c'), { kind: 'delete', range, prev: true, claim: { limit: 2, lease: 1 } });
  replica.apply(writer.write({ kind: 'raiseLevel', level: newestFeatureLevel, members: [1, 2, 3, 4] }));
  replica.apply(writer.write({ kind: 'grantLease', id: 1, ttlMs: 100 }, txn(add('b'), add('a')), claim));
  const outcome = replica.told.at(-1)![3] as WriteResult;
  replica.apply(writer.write({ kind: 'revokeLease', id: 1, generation: 0 }));
  const prev = ['b', 'a'].map((id) => ({ key: expect.stringContaining(`/${id}/0.job`) }));
  expect(outcome).toMatchObject({ results: [{}, { deleted: 2, prev }] });
  expect(await replica.machine.recall(claim, keptForm(outcome) as WriteResult)).toEqual(outcome);
});

test('keys with the same deadline expire in put order, so that delayed jobs stay in order', () => {
  const writer = new LogWriter();
  const replica = new Replica().apply(...writer.log);
  const put = (n: number) =>
    ({ kind: 'put', key: `k${n}`, value: new Uint8Array(0), prev: false, ttlMs: 100 }) as const;
  replica.apply(writer.write(...Array.from({ length: 20 }, (_, n) => put(n))));
  const order = replica.machine.takeDueLeases(writer.stampMs + 100).map(({ generation }) => generation);
  expect([order.length, order]).toEqual([20, order.toSorted((a, b) => a - b)]);
});

test('a job claim prefetches extra keys only for earlier deletes in its own queue', () => {
  const claim = (queue: string): Operation => {
    return { kind: 'delete', range: prefixRange(`${queue}/waiting/`), prev: true, claim: { limit: 8, lease: 1 } };
  };
  const remove = (key: string): Operation => ({ kind: 'delete', range: keyAlone(key), prev: false });
  const others = Array.from({ length: 100 }, (_, n) => [claim(`q${n}`), remove(`q${n}/running/x`)]).flat();
  const limitAfter = (...more: Operation[]) =>
    readSetOf({ kind: 'txn', compare: [], success: [...others, ...more], failure: [] }).ranges.at(-1)!.limit;
  expect(limitAfter(claim('q'))).toBe(8);
  expect(limitAfter(remove('q1/waiting/x'), claim('q1/waiting/nested'), claim('q1'))).toBe(8 + 8 + 1 + 8);
  expect(limitAfter(claim('q1/waiting/nested'))).toBeGreaterThanOrEqual(8 + 8);
});

test.each([
  [7, 1_008],
  [8, 8],
])(
  'at feature level %i, a claim of 8 jobs in an entry that revokes a lease prefetches up to %i keys',
  (level, limit) => {
    const writer = new LogWriter();
    writer.write({ kind: 'raiseLevel', level, members: [] }, { kind: 'grantLease', id: 1, ttlMs: 100 });
    writer.write({ kind: 'put', key: 'lock', value: new Uint8Array(0), prev: false, lease: 1 });
    const replica = new Replica().apply(...writer.log);
    const prefetch = vi.spyOn(replica.store, 'prefetch');
    const claim = {
      kind: 'delete',
      range: prefixRange('q/waiting/'),
      prev: true,
      claim: { limit: 8, lease: 2 },
    } as const;
    const end = { kind: 'revokeLease', id: 1, generation: 0 } as const;
    replica.apply(writer.write(end, { kind: 'txn', compare: [], success: [claim], failure: [] }));
    expect(prefetch.mock.lastCall![0].ranges).toMatchObject([{ limit }]);
  },
);

test('a replica restored from a checkpoint has the same leases, keys and hash as one that never stopped', async () => {
  await fc.assert(
    fc.asyncProperty(fc.array(aStep, { minLength: 2, maxLength: 20, size: 'max' }), fc.nat(), async (steps, at) => {
      const writer = new LogWriter();
      const steady = new Replica().apply(...writer.log);
      let other = new Replica().apply(...writer.log);
      for (const [position, { waitMs, requests }] of steps.entries()) {
        if (position === at % steps.length) other = new Replica(other.store.checkpoint());
        writer.stampMs += waitMs;
        const begin = writer.log.length;
        steady.apply(writer.write(...requests.filter(valid)));
        endDue(steady, writer);
        other.apply(...writer.log.slice(begin));
        expect(other.machine.stateHash()).toEqual(steady.machine.stateHash());
      }
      const leases = (await steady.machine.leases().next()) ?? [];
      for (const { id } of leases) {
        const { remainingMs: _, ...lease } = steady.machine.lease(id)!;
        expect(other.machine.lease(id)).toMatchObject(lease);
      }
      expect(((await other.machine.leases().next()) ?? []).length).toBe(leases.length);
      expect(await other.entries()).toEqual(await steady.entries());
    }),
    { numRuns: 100 },
  );
});
