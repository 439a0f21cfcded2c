import { CoterieError } from '@coterie/errors';
import { expect, test, vi } from 'vitest';
import type { WriteRequest, WriteResult } from '../../src/command/operation.js';
import type { CallControl } from '../../src/engine/engine.js';
import { createKv } from '../../src/api/create-kv.js';
import { LeaseKeeper } from '../../src/api/lease/lease-keeper.js';
import { KvLifecycle } from '../../src/api/runtime/lifecycle.js';
import { Refusals } from '../../src/api/runtime/refusals.js';
import { replicatedLimits } from '../../src/limits.js';
import { ModelEngine } from '../../src/testing/model-engine.js';
import { VirtualClock } from '../../../mvcc/test/machine/virtual-clock.js';

/** A model that records its renewals, and may answer them late or not at all. */
class Slow extends ModelEngine {
  readonly renewals: { readonly atMs: number; readonly leases: number }[] = [];
  renewing: (apply: () => Promise<WriteResult>, control: CallControl) => Promise<WriteResult> = (apply) => apply();
  readonly #clock: VirtualClock;

  constructor(clock: VirtualClock) {
    super({ clock });
    this.#clock = clock;
  }

  override write(request: WriteRequest, control: CallControl): Promise<WriteResult> {
    const apply = (): Promise<WriteResult> => super.write(request, control);
    if (request.kind !== 'renewLeases') return apply();
    this.renewals.push({ atMs: this.#clock.now(), leases: request.leases.length });
    return this.renewing(apply, control);
  }
}

function setUp() {
  const clock = new VirtualClock();
  const engine = new Slow(clock);
  const lifecycle = new KvLifecycle();
  const kv = createKv(engine, { clock, lifecycle });
  /** Time passes in small steps, with room for promises in between. */
  const pass = async (ms: number): Promise<void> => {
    for (let left = ms; left > 0; left -= 10) {
      clock.advance(Math.min(10, left));
      for (let turn = 0; turn < 20; turn++) await Promise.resolve();
    }
  };
  return { clock, engine, kv, lifecycle, pass };
}

test('reading lease.held after the deadline returns false and aborts the signal, without a timer', async () => {
  const { clock, kv, engine } = setUp();
  engine.renewing = () => new Promise(() => undefined);
  const lease = await kv.lease({ ttlMs: 1_000 });
  clock.now = (
    (now) => () =>
      now + 899
  )(clock.now());
  expect(lease.held).toBe(true);
  clock.now = (
    (now) => () =>
      now + 1
  )(clock.now());
  expect(lease.signal.aborted).toBe(false);
  expect([lease.held, lease.remainingMs(), lease.signal.aborted]).toEqual([false, 0, true]);
  expect(lease.signal.reason).toMatchObject({ code: 'ERR_LEASE_NOT_FOUND' });
});

test('the remaining time of a lease counts from when a renewal was sent, not from when it was answered', async () => {
  const { kv, engine, pass } = setUp();
  let answer: (() => void) | undefined;
  engine.renewing = (apply) => new Promise((resolve) => (answer ??= () => resolve(apply())));
  const lease = await kv.lease({ ttlMs: 1_000 });
  await pass(800);
  const [first] = engine.renewals;
  answer!();
  await pass(10);
  expect(lease.remainingMs()).toBe(first!.atMs + 900 - 810);
});

test.each([
  [1, 22],
  [101, 7],
])('%i leases survive renewals that each take half of their TTL, with %i commands', async (length, commands) => {
  const { clock, kv, engine, pass } = setUp();
  engine.renewing = (apply, { timeoutMs }) =>
    new Promise((resolve, reject) => {
      clock.setInterval(resolve.bind(undefined, apply()), 5_000);
      clock.setInterval(() => reject(new CoterieError('ERR_TIMEOUT', { message: 'late' })), timeoutMs!);
    });
  const leases = await Promise.all(Array.from({ length }, () => kv.lease({ ttlMs: 10_000 })));
  await pass(25_000);
  expect([leases.every(({ held }) => held), engine.renewals.length]).toEqual([true, commands]);
});

test.each([
  { kept: 1, revoked: 0, observed: 0, ttlMs: 9_000, answered: false, gapMs: 900 },
  { kept: 100, revoked: 0, observed: 0, ttlMs: 9_000, answered: false, gapMs: 900 },
  { kept: 101, revoked: 0, observed: 0, ttlMs: 9_000, answered: false, gapMs: 3_000 },
  { kept: 101, revoked: 1, observed: 0, ttlMs: 9_000, answered: false, gapMs: 900 },
  { kept: 1, revoked: 0, observed: 200, ttlMs: 9_000, answered: false, gapMs: 900 },
  { kept: 1, revoked: 0, observed: 0, ttlMs: 1_500, answered: false, gapMs: 300 },
  { kept: 1, revoked: 0, observed: 0, ttlMs: 9_000, answered: true, gapMs: 3_000 },
  { kept: 101, revoked: 0, observed: 0, ttlMs: 9_000, answered: true, gapMs: 3_000 },
])('the time between two renewals: %o', async ({ kept, revoked, observed, ttlMs, answered, gapMs }) => {
  const { kv, engine, pass } = setUp();
  if (!answered) engine.renewing = () => new Promise(() => undefined);
  const leases = await Promise.all(Array.from({ length: kept }, () => kv.lease({ ttlMs })));
  for (const lease of leases.slice(0, revoked)) await lease.revoke();
  for (let i = 0; i < observed; i++) expect((await kv.lease({ ttlMs, keepAlive: false })).signal.aborted).toBe(false);
  await pass(ttlMs);
  const [first, second] = engine.renewals;
  expect(second!.atMs - first!.atMs).toBe(gapMs);
});

test('10,000 leases with a TTL of 3 s survive answers that take 400 ms', async () => {
  const { clock, kv, engine, pass } = setUp();
  // The model needs many seconds for this many leases, so two of its answers are reused.
  const granted = await engine.write({ kind: 'grantLease', id: 1, ttlMs: 3_000 }, {});
  const renewed = await engine.write({ kind: 'renewLeases', leases: [] }, {});
  engine.write = ({ kind }) =>
    kind === 'grantLease'
      ? Promise.resolve(granted)
      : new Promise((resolve) => clock.setInterval(() => resolve(renewed), 400));
  const leases = await Promise.all(Array.from({ length: 10_000 }, () => kv.lease({ ttlMs: 3_000 })));
  await pass(12_000);
  expect(leases.filter(({ held }) => !held).length).toBe(0);
});

test('a renewal that is answered after the deadline does not revive the lease', async () => {
  const { kv, engine, pass } = setUp();
  let answer: (() => void) | undefined;
  engine.renewing = (apply) => new Promise((resolve) => (answer = () => resolve(apply())));
  const lease = await kv.lease({ ttlMs: 1_000 });
  await pass(950);
  expect(lease.signal.aborted).toBe(true);
  answer!();
  await pass(20);
  expect(lease.held).toBe(false);
  await expect(lease.renew()).rejects.toMatchObject({ code: 'ERR_LEASE_NOT_FOUND' });
});

test('failed renewals are retried until one succeeds', async () => {
  const { kv, engine, pass } = setUp();
  let failures = 3;
  engine.renewing = (apply) =>
    failures-- > 0 ? Promise.reject(new CoterieError('ERR_OVERLOADED', { message: 'busy' })) : apply();
  const lease = await kv.lease({ ttlMs: 3_000 });
  await pass(10_000);
  expect(failures).toBeLessThan(0);
  expect(lease.held).toBe(true);
});

test('due renewals are batched: at most one command per 100 ms, each within renewalsPerCommand', async () => {
  const { kv, engine, pass } = setUp();
  for (let i = 0; i < 50; i++) {
    await kv.lease({ ttlMs: 1_000 + i });
    await pass(7);
  }
  await pass(5_000);
  const { renewals } = engine;
  expect(renewals.length).toBeGreaterThan(10);
  expect(Math.max(...renewals.map(({ leases }) => leases))).toBeGreaterThan(5);
  for (const [i, { atMs, leases }] of renewals.entries()) {
    expect(leases).toBeLessThanOrEqual(replicatedLimits.renewalsPerCommand);
    if (i > 0) expect(atMs - renewals[i - 1]!.atMs).toBeGreaterThanOrEqual(100);
  }
});

test('a lease that was revoked through another handle is reported as lost at its next renewal', async () => {
  const { kv, pass } = setUp();
  const lease = await kv.lease({ ttlMs: 3_000 });
  await (await kv.attachLease(lease.id)).revoke();
  await pass(1_200);
  expect([lease.held, lease.signal.aborted]).toEqual([false, true]);
});

test('closing a store revokes only the leases that it keeps alive', async () => {
  const { kv, engine, lifecycle } = setUp();
  const [kept, other] = [await kv.lease({ ttlMs: 5_000 }), await kv.lease({ ttlMs: 5_000, keepAlive: false })];
  await kv.put('kept', '', { lease: kept });
  await kv.put('other', '', { lease: other });
  await lifecycle.runHandlers(() => undefined);
  lifecycle.close();
  expect(engine.state.live.map(({ key }) => key)).toEqual(['other']);
  expect(engine.state.history.at(-1)?.events[0]?.reason).toBe('revoked');
  expect([kept.held, other.held]).toEqual([false, false]);
});

test('concurrent explicit renewals share a command, and each has its own result', async () => {
  const { kv, engine } = setUp();
  const leases = await Promise.all([1, 2, 3, 4].map(() => kv.lease({ ttlMs: 1_000, keepAlive: false })));
  await engine.write({ kind: 'revokeLease', id: leases[1]!.id, generation: 0 }, {});
  const renewals = leases.map((lease, at) => lease.renew(at === 3 ? { timeoutMs: 500 } : undefined));
  const outcomes = await Promise.allSettled(renewals);
  expect(outcomes.map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled', 'fulfilled']);
  expect(engine.renewals.map((renewal) => renewal.leases)).toEqual([3, 1]);
});

test('a later write does not overtake a renewal that is waiting to be batched', async () => {
  const { kv, engine } = setUp();
  const lease = await kv.lease({ ttlMs: 1_000, keepAlive: false });
  const write = vi.spyOn(engine, 'write');
  await Promise.all([lease.renew(), kv.put('a', '1'), lease.renew(), kv.attachLease(lease.id, { keepAlive: false })]);
  expect(write.mock.calls.map(([{ kind }]) => kind)).toEqual(['renewLeases', 'put', 'renewLeases', 'attachLease']);
});

test('a lease handle that is not kept alive needs no timer until its signal is read', async () => {
  const { clock, kv, lifecycle, pass } = setUp();
  const [short, long] = await Promise.all([1_000, 60_000].map((ttlMs) => kv.lease({ ttlMs, keepAlive: false })));
  const timers = vi.spyOn(clock, 'setInterval');
  const observed = await kv.attachLease(short!.id);
  await observed.renew();
  expect(timers).not.toHaveBeenCalled();
  const { signal } = observed;
  expect(timers).toHaveBeenCalledOnce();
  await pass(950);
  expect([signal.aborted, short!.signal.aborted, long!.held]).toEqual([true, true, true]);
  lifecycle.close();
  expect([long!.held, long!.signal.reason]).toMatchObject([false, { message: expect.stringContaining('closed') }]);
});

test('a lease that is not kept alive counts as held until it is revoked or expires', async () => {
  const { clock, engine, lifecycle } = setUp();
  const keeper = new LeaseKeeper(engine, clock, lifecycle, new Refusals({ defer: setImmediate }));
  const grant = (ttlMs: number) => keeper.grant({} as never, 0, ttlMs, false, {});
  await (await grant(60_000)).revoke();
  expect(keeper.holding).toBe(false);
  await grant(1_000);
  expect(keeper.holding).toBe(true);
  clock.advance(1_000);
  expect(keeper.holding).toBe(false);
});
