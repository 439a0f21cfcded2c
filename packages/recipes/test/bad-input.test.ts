import { inspect } from 'node:util';
import type { CoterieError } from '@coterie/errors';
import { isPlainObject } from '@coterie/kv';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import * as recipes from '../src/index.js';
import {
  createBarriers,
  createCounters,
  createCron,
  createElections,
  createIds,
  createLocks,
  createRegistry,
  createRunCoordinator,
  createSingletons,
  type CronJob,
  type Lead,
  type Lock,
  type Registration,
  type Round,
  type Service,
  type Singleton,
  type WriteLock,
} from '../src/index.js';
import { World } from './world.js';

/** What JavaScript lets a program give, whatever the types say. */
type Any = never;
type Call = readonly [what: string, call: (value: Any) => unknown];

const noText = [undefined, null, 5, {}, ''];
const illFormed = [...noText, 'a\ud800'];
const text = [...illFormed, 'x'.repeat(2_000), '€'.repeat(500)];
const notOptions = [null, 5, 'signal', [{}], { timeoutMS: 5 }, { signal: { aborted: false } }, { signal: null }];
const callOptions = [...notOptions, { timeoutMs: -1 }, { timeoutMs: NaN }, { timeoutMs: '5' }, { timeoutMs: null }];
const notJson = [1n, () => undefined, new Map([[1, 2]]), NaN];
const integers = [null, 0, -1, 1.5, NaN, Infinity, '1', Number.MAX_SAFE_INTEGER + 1];

const ttlMs = 60_000;
const fail = (): never => {
  throw new Error('must not run');
};
const world = new World();
const { kv } = world.process('a');
let lock: Lock;
let inner: Lock;
let writer: WriteLock;
let lead: Lead;
let round: Round;
let job: CronJob;
let service: Singleton<{ work: () => void }>;
let registration: Registration;
let web: Service;
let leaveInner: () => void;

beforeAll(async () => {
  const locks = createLocks(kv, { ttlMs });
  lock = await locks.mutex('held').acquire();
  writer = await locks.rw('held').write();
  const mutex = locks.mutex('inner', { reentrant: true });
  await new Promise<void>((held) => {
    void mutex.run(async () => {
      inner = await mutex.acquire();
      held();
      await new Promise<void>((leave) => (leaveInner = leave));
    });
  });
  lead = await createElections(kv, { ttlMs }).election('held').campaign();
  round = await createBarriers(kv, { ttlMs }).doubleBarrier('held', 1).enter();
  await createBarriers(kv, { ttlMs }).latch('held').init(2);
  job = await createCron(kv, { ttlMs }).schedule('held', '0 0 1 1 *', fail);
  service = createSingletons(kv, { ttlMs }).singleton('held', { work: () => undefined });
  await service.call('work');
  registration = await createRegistry(kv, { ttlMs }).register({ name: 'held', address: 'localhost', port: 80 });
  web = createRegistry(kv, { ttlMs }).service('held');
  await world.settle();
  before = await state();
});
afterAll(() => {
  leaveInner();
});

/** All that is in the store, and whether anything was ever written. */
const state = async () => {
  const { revision, entries } = await kv.range({ all: true });
  return { revision, keys: entries.map(({ key }) => key) };
};
let before: Awaited<ReturnType<typeof state>>;
afterEach(async () => {
  expect(await state()).toEqual(before);
  expect([lock, inner, writer, lead].every(({ held }) => held) && !round.signal.aborted).toBe(true);
});

/** Gives each of these to a call. @returns what it should have refused, and did not by the name of that argument */
async function accepted([what, call]: Call, values: readonly unknown[], argument: string): Promise<string[]> {
  const wrong: string[] = [];
  for (const value of values) {
    const kind = inspect(value);
    try {
      await call(value as Any);
      wrong.push(`${what} takes ${kind}`);
    } catch (error) {
      const { code, message, argument: named } = error as CoterieError<'ERR_INVALID_ARGUMENT'>;
      const isNamed = named === argument || (argument === 'options' && /^(options\.\w+|signal|timeoutMs)$/.test(named));
      if (code !== 'ERR_INVALID_ARGUMENT' || !isNamed || !message.startsWith(named))
        wrong.push(`${what} says of ${kind}: ${code} ${message}`);
    }
  }
  return wrong;
}

async function allAccepted(calls: readonly Call[], values: readonly unknown[], argument: string): Promise<string[]> {
  return (await Promise.all(calls.map((call) => accepted(call, values, argument)))).flat();
}

const next = (all: AsyncIterator<unknown>) => all.next();

describe('recipes refuse invalid arguments, name them in the error, and write nothing', () => {
  type Factory = (kv: Any, options?: Any) => unknown;
  // The HTTP handler takes a configuration, not a store.
  const takesKv = (name: string): boolean => name.startsWith('create') && name !== 'createConfigHandler';
  const factories = Object.entries(recipes).filter(([name]) => takesKv(name)) as [string, Factory][];

  it('a kv argument that is not a store', async () => {
    expect(await allAccepted(factories, [undefined, null, {}, 'peer'], 'kv')).toEqual([]);
  });

  it('options of a factory', async () => {
    const required: Record<string, object> = {
      createCache: { name: 'a' },
      createQueue: { name: 'a' },
      createRateLimiter: { name: 'a', rate: 1 },
    };
    const complete = (what: string, value: unknown) => (isPlainObject(value) ? { ...required[what], ...value } : value);
    const calls = factories
      .filter(([what]) => !['createCounters', 'createIds', 'createRunCoordinator'].includes(what))
      .map(([what, make]): Call => [what, (value) => make(kv as Any, complete(what, value) as Any)]);
    expect(await allAccepted(calls, notOptions.slice(0, 5), 'options')).toEqual([]);
    const ids: Call = ['createIds', (value) => createIds(kv, value)];
    expect(await allAccepted([...calls, ids], [{ clock: {} }], 'clock')).toEqual([]);
    const badTtls = [...integers.slice(1), 99, 2 ** 31].map((value) => ({ ttlMs: value }));
    // These have no session, or one per worker.
    const sessionless = ['createCache', 'createQueue', 'createRateLimiter', 'createTopics'];
    const others = calls.filter(([what]) => !sessionless.includes(what));
    expect(await allAccepted(others, badTtls, 'ttlMs')).toEqual([]);
    expect(await allAccepted(calls, [{ logger: { info: fail } }], 'logger')).toEqual([]);
  });

  it('names', async () => {
    const locks = createLocks(kv);
    const calls: Call[] = [
      ['mutex', (name) => locks.mutex(name)],
      ['rw', (name) => locks.rw(name)],
      ['semaphore', (name) => locks.semaphore(name, { limit: 1 })],
      ['all', (name) => locks.all(['good', name])],
      ['release', (name) => locks.release({ name, token: 1 })],
      ['election', (name) => createElections(kv).election(name)],
      ['barrier', (name) => createBarriers(kv).barrier(name)],
      ['doubleBarrier', (name) => createBarriers(kv).doubleBarrier(name, 2)],
      ['latch', (name) => createBarriers(kv).latch(name)],
      ['schedule', (name) => createCron(kv).schedule(name, '* * * * *', fail)],
      ['remove', (name) => createCron(kv).remove(name)],
      ['service', (name) => createRegistry(kv).service(name)],
      ['register', (name) => createRegistry(kv).register({ name, address: 'a', port: 1 })],
      ['singleton', (name) => createSingletons(kv).singleton(name, {})],
      ['shouldRun', (name) => createRunCoordinator(kv).shouldRun(name, 1_000)],
    ];
    expect(await allAccepted(calls, text, 'name')).toEqual([]);
    const singleKeys: Call[] = [
      ['counter', (name) => createCounters(kv).counter(name)],
      ['sequence', (name) => createCounters(kv).sequence(name)],
      ['block', (name) => createIds(kv).block(name)],
    ];
    expect(await allAccepted(singleKeys, illFormed, 'name')).toEqual([]);
  });

  it('options of calls', async () => {
    const [locks, barriers, counters] = [createLocks(kv), createBarriers(kv), createCounters(kv)];
    const semaphore = locks.semaphore('x', { limit: 1 });
    const calls: Call[] = [
      ['mutex.acquire', (opts) => locks.mutex('x').acquire(opts)],
      ['mutex.tryAcquire', (opts) => locks.mutex('x').tryAcquire(opts)],
      ['mutex.run', (opts) => locks.mutex('x').run(fail, opts)],
      ['local mutex.acquire', (opts) => locks.mutex('x', { onUnavailable: 'local' }).acquire(opts)],
      ['rw.read', (opts) => locks.rw('x').read(opts)],
      ['rw.write', (opts) => locks.rw('x').write(opts)],
      ['downgrade', (opts) => writer.downgrade(opts)],
      ['lock.release', (opts) => lock.release(opts)],
      ['inner lock.release', (opts) => inner.release(opts)],
      ['semaphore.acquire', (opts) => semaphore.acquire(opts)],
      ['semaphore.tryAcquire', (opts) => semaphore.tryAcquire(opts)],
      ['semaphore.run', (opts) => semaphore.run(fail, opts)],
      ['setLimit', (opts) => semaphore.setLimit(2, opts)],
      ['all', (opts) => locks.all(['x', 'y'], opts)],
      ['locks.release', (opts) => locks.release({ name: 'x', token: 1 }, opts)],
      ['campaign', (opts) => createElections(kv).election('x').campaign(opts)],
      ['proclaim', (opts) => lead.proclaim(1, opts)],
      ['transferTo', (opts) => lead.transferTo('b', opts)],
      ['resign', (opts) => lead.resign(opts)],
      ['barrier.hold', (opts) => barriers.barrier('x').hold(opts)],
      ['barrier.release', (opts) => barriers.barrier('x').release(opts)],
      ['barrier.wait', (opts) => barriers.barrier('x').wait(opts)],
      ['enter', (opts) => barriers.doubleBarrier('x', 1).enter(opts)],
      ['leave', (opts) => round.leave(opts)],
      ['latch.init', (opts) => barriers.latch('x').init(1, opts)],
      ['countDown', (opts) => barriers.latch('held').countDown('x', opts)],
      ['latch.wait', (opts) => barriers.latch('x').wait(opts)],
      ['latch.delete', (opts) => barriers.latch('held').delete(opts)],
      ['counter.get', (opts) => counters.counter('x').get(opts)],
      ['schedule', (opts) => createCron(kv).schedule('x', '* * * * *', fail, opts)],
      ['remove', (opts) => createCron(kv).remove('held', opts)],
      ['history', (opts) => job.history(opts)],
      ['register', (opts) => createRegistry(kv).register({ name: 'x', address: 'a', port: 1 }, opts)],
      ['setStatus', (opts) => registration.setStatus('passing', opts)],
      ['drain', (opts) => registration.drain(opts)],
      ['ready', (opts) => web.ready(opts)],
      ['web.call', (opts) => web.call(fail, opts)],
      ['service.call', (opts) => service.call('work', undefined, opts)],
    ];
    expect(await allAccepted(calls, callOptions, 'options')).toEqual([]);
    const ofFirstRelease: Call[] = [
      ['counter.add', (opts) => counters.counter('x').add(1, opts)],
      ['sequence.next', (opts) => counters.sequence('x').next(opts)],
      ['ids.ready', (opts) => createIds(kv).block('x').ready(opts)],
      ['ids.take', (opts) => createIds(kv).block('x').take(opts)],
    ];
    const known = callOptions.filter((value) => value === null || /signal:|timeoutMs/.test(inspect(value)));
    expect(await allAccepted(ofFirstRelease, known, 'options')).toEqual([]);
  });

  it('options of long-running calls, such as observe and watch', async () => {
    const election = createElections(kv).election('x');
    const calls: Call[] = [
      ['mutex.observe', (opts) => next(createLocks(kv).mutex('x').observe(opts))],
      ['semaphore.observe', (opts) => next(createLocks(kv).semaphore('x', { limit: 1 }).observe(opts))],
      ['election.observe', (opts) => next(election.observe(opts))],
      ['runWhileLeader', (opts) => election.runWhileLeader(fail, opts)],
      ['job.runs', (opts) => next(job.runs(opts))],
      ['service.observe', (opts) => next(service.observe(opts))],
      ['web.watch', (opts) => next(web.watch(opts))],
    ];
    expect(await allAccepted(calls, [...notOptions, { timeoutMs: 5 }], 'options')).toEqual([]);
  });

  it('callbacks that are not functions', async () => {
    const locks = createLocks(kv);
    const calls: Call[] = [
      ['mutex.run', (fn) => locks.mutex('x').run(fn)],
      ['semaphore.run', (fn) => locks.semaphore('x', { limit: 1 }).run(fn)],
      ['runWhileLeader', (fn) => createElections(kv).election('x').runWhileLeader(fn)],
      ['web.call', (fn) => web.call(fn)],
      ['schedule', (fn) => createCron(kv).schedule('x', '* * * * *', fn)],
    ];
    expect(await allAccepted(calls, noText, 'fn')).toEqual([]);
  });

  const locks = () => createLocks(kv);
  const election = () => createElections(kv).election('x');
  const schedule = (options: object) => createCron(kv).schedule('x', '* * * * *', fail, options);
  const given = text.slice(1);
  it.each<readonly [string, Call[1], readonly unknown[]]>([
    ['reentrant', (value) => locks().mutex('x', { reentrant: value }), ['no', null]],
    ['onUnavailable', (value) => locks().mutex('x', { onUnavailable: value }), given],
    ['options', (value) => locks().mutex('x', value), notOptions],
    ['limit', (value) => locks().semaphore('x', { limit: value }), [undefined, ...integers]],
    ['limit', () => locks().semaphore('x', undefined as Any), [undefined]],
    ['limit', (value) => locks().semaphore('x', { limit: 1 }).setLimit(value), integers],
    ['expect', (value) => locks().semaphore('x', { limit: 1 }).setLimit(1, { expect: value }), integers],
    ['permits', (value) => locks().semaphore('x', { limit: 1 }).acquire({ permits: value }), integers],
    ['permits', (value) => locks().semaphore('x', { limit: 1 }).tryAcquire({ permits: value }), integers],
    ['names', (value) => locks().all(value), [...text, []]],
    ['what', (value) => locks().release(value), text.slice(0, 3)],
    ['token', (value) => locks().release({ name: 'x', token: value }), [undefined, ...integers]],
    ['value', (value) => election().campaign({ value }), notJson],
    ['value', (value) => election().runWhileLeader(fail, { value }), notJson],
    ['value', (value) => lead.proclaim(value), notJson],
    ['id', (value) => lead.transferTo(value), text.slice(0, 7)],
    ['drainMs', (value) => election().runWhileLeader(fail, { drainMs: value }), ['1', NaN, -1]],
    ['onError', (value) => election().runWhileLeader(fail, { onError: value }), given],
    ['ephemeral', (value) => createBarriers(kv).barrier('x').hold({ ephemeral: value }), ['no', null]],
    ['count', (value) => createBarriers(kv).doubleBarrier('x', value), [...integers, 101]],
    ['count', (value) => createBarriers(kv).latch('x').init(value), [...integers, 1_001]],
    ['party', (value) => createBarriers(kv).latch('held').countDown(value), text],
    ['n', (value) => createCounters(kv).counter('x').add(value), [undefined, 2n ** 64n, ...integers.slice(3)]],
    ['n', (value) => createCounters(kv).counter('x').addOp(value), [undefined, 2n ** 64n, ...integers.slice(3)]],
    ['size', (value) => createIds(kv).block('x', { size: value }), [...integers, 1_000_001]],
    ['max', (value) => createIds(kv).block('x', { max: value }), integers],
    ['expression', (value) => createCron(kv).schedule('x', value, fail), [...text, 'every day', '61 * * * *']],
    ['tz', (value) => schedule({ tz: value }), given],
    ['misfire', (value) => schedule({ misfire: value }), [...given, { catchUp: 101 }, { catchUp: 0 }]],
    ['overlap', (value) => schedule({ overlap: value }), given],
    ['claim', (value) => schedule({ claim: value }), given],
    ['startDeadlineMs', (value) => schedule({ startDeadlineMs: value }), ['1', NaN, -1]],
    ['ttlMs', (value) => createRunCoordinator(kv).shouldRun('x', value), [undefined, NaN, -1]],
    ['methods', (value) => createSingletons(kv).singleton('x', value), [null, 'x', 5]],
    ['status', (value) => registration.setStatus(value), [...text, 'draining']],
    ['graceMs', (value) => registration.drain({ graceMs: value }), ['1', -1]],
    ['awaitPeers', (value) => registration.drain({ awaitPeers: value }), [null, 'no']],
    ['options', (value) => createRegistry(kv).service('x', value), notOptions],
    ['balancer', (value) => createRegistry(kv).service('x', { balancer: value }), [null, {}]],
    ['maxStaleMs', (value) => createRegistry(kv).service('x', { maxStaleMs: value }), [-1, '1']],
    ['panicThreshold', (value) => createRegistry(kv).service('x', { panicThreshold: value }), [2, NaN]],
    ['resilience', (value) => createRegistry(kv).service('x', { resilience: value }), [null, 'once']],
    ['method', (value) => service.call(value), [...text, 'other']],
    ['args', (value) => service.call('work', value), notJson],
  ])('%s: %s', async (argument, call, values) => {
    expect(await accepted([argument, call], values, argument)).toEqual([]);
  });
});

it('names with control characters, separators or any Unicode are valid and do not collide', async () => {
  const names = ['a\u0000b', 'a\nb', 'a/b', 'a%2Fb', '..', '~recipes', 'é', 'e\u0301', '\u{1f600}', ' '];
  const held = await Promise.all(names.map((name) => createLocks(kv, { ttlMs }).mutex(name).tryAcquire()));
  expect(held.map((each) => each?.held)).toEqual(names.map(() => true));
  await Promise.all(held.map((each) => each!.release()));
  const { keys } = await state();
  expect(keys).toEqual(before.keys);
  before = await state();
});
