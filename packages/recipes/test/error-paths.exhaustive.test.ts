import { once } from 'node:events';
import { describe, expect, it, vi } from 'vitest';
import { LevelOne } from '../src/cache/level-one.js';
import { RunHistory } from '../src/cron/run-history.js';
import * as recipes from '../src/index.js';
import { follow } from '../src/kernel/follow.js';
import { wasNotSent } from '../src/registry/calls/not-sent.js';
import { instanceKeys } from '../src/registry/keys.js';
import { during, register } from './registry/scene.js';
import { beforeEachWrite, never, refusal, stallWatches } from './store-faults.js';
import { failure, threeProcesses, type Process } from './world.js';

const locks = ({ kv, clock }: Process) => recipes.createLocks(kv, { clock });
const election = ({ kv, clock }: Process) => recipes.createElections(kv, { clock }).election('e');
const queue = ({ kv, clock }: Process, more = {}) => recipes.createQueue(kv, { name: 'q', clock, ...more });
const topic = ({ kv, clock }: Process, more = {}) =>
  recipes.createTopics(kv, { clock, ...more }).topic('t', { retention: { count: 1 } });
const limiter = ({ kv, clock }: Process, more = {}) =>
  recipes.createRateLimiter(kv, { name: 'l', rate: 1, perMs: 60_000, clock, ...more });
const newLogger = () => ({ debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() });
const lost = { code: 'ERR_LOCK_LOST' };
const conflict = { code: 'ERR_CONFLICT' };

describe('refusals', () => {
  const complete = async (a: Process, spec: unknown) => {
    await queue(a).add(1);
    return new Promise((resolve) => queue(a).process((job) => resolve(job.complete(spec as never))));
  };
  const readTwice = (messages: AsyncIterator<unknown>) => Promise.all([messages.next(), messages.next()]);

  it.each<[string, (a: Process) => unknown]>([
    ['rate', (a) => limiter(a, { burst: 1_000_000, perMs: 86_400_000 })],
    ['backoff.type', (a) => queue(a, { backoff: { type: 'linear', delayMs: 1 } })],
    ['jobs', (a) => queue(a).addBulk({} as never)],
    ['jobs[0]', (a) => queue(a).addBulk([1 as never])],
    ['after', (a) => queue(a).failed({ after: 1 as never })],
    ['state', (a) => queue(a).list('failed' as never)],
    ['state', (a) => queue(a).list({ limit: 1 } as never)],
    ['limit', (a) => queue(a).list('waiting', { limit: 201 })],
    ['limit', (a) => queue(a).list('waiting', { limit: 0 })],
    ['options.start', (a) => queue(a).list('waiting', { start: 0 } as never)],
    ['limit', (a) => queue(a).counts({ limit: 0 })],
    ['limit', (a) => queue(a).counts({ limit: '5' as never })],
    ['options', (a) => queue(a).counts('waiting' as never)],
    ['options', (a) => queue(a).drain(true as never)],
    ['delayed', (a) => queue(a).drain({ delayed: 'false' as never })],
    ['options.active', (a) => queue(a).drain({ active: true } as never)],
    ['timeoutMs', (a) => queue(a).drain({ timeoutMs: -1 })],
    ['spec', (a) => complete(a, [])],
    ['success', (a) => complete(a, { success: 1 })],
    ['from', (a) => topic(a).subscribe({ from: 'last-ack' })],
    ['next', (a) => readTwice(topic(a).subscribe())],
  ])('invalid use of %s is named in the error', async (argument, call) => {
    await expect(async () => call(threeProcesses().a)).rejects.toMatchObject({
      code: 'ERR_INVALID_ARGUMENT',
      argument,
    });
  });

  const repeated = (length: number, call: () => Promise<unknown>) => Promise.all(Array.from({ length }, call));

  it.each<[string, string, (a: Process) => Promise<unknown>]>([
    ['too many jobs in a bulk', 'ERR_TOO_LARGE', (a) => queue(a).addBulk(Array(100_001))],
    ['too many locks at once', 'ERR_TOO_MANY_OPS', (a) => locks(a).all(Array.from({ length: 33 }, (_, n) => `${n}`))],
    [
      'locks of which the caller holds one',
      'ERR_DEADLOCK',
      async (a) => {
        // The error of the inner call. The outer one has run its function.
        throw await locks(a)
          .mutex('m')
          .run(() =>
            locks(a)
              .all(['m', 'n'])
              .catch((error: unknown) => error),
          );
      },
    ],
  ])('%s are refused with %s', async (_, code, call) => {
    await expect(call(threeProcesses().a)).rejects.toMatchObject({ code, outcome: 'not-applied' });
  });

  it('the calls that wait for a silent cluster are limited', async () => {
    const { world, a } = threeProcesses();
    world.engine.write = never;
    const [mutex, limits] = [locks(a).mutex('m', { onUnavailable: 'local' }), limiter(a)];
    await expect(repeated(10_002, () => mutex.acquire())).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
    await expect(repeated(100_001, () => limits.take('k'))).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
  });
});

describe('a holder that has not noticed the deletion of its key', () => {
  it.each(['proclaim', 'transferTo'] as const)('loses its leadership in %s', async (method) => {
    const { world, a, b } = threeProcesses();
    stallWatches(world);
    const lead = await election(a).campaign();
    const [own] = await world.keys();
    void election(b).campaign();
    await world.settle();
    await b.kv.delete(own!);
    await expect(lead[method]('b')).rejects.toMatchObject(lost);
    expect(lead.held).toBe(false);
  });

  it('loses its write lock in downgrade', async () => {
    const { world, a, b } = threeProcesses();
    stallWatches(world);
    const lock = await locks(a).rw('rw').write();
    await b.kv.delete({ all: true });
    await expect(lock.downgrade()).rejects.toMatchObject(lost);
    expect(lock.held).toBe(false);
  });
});

describe('locks and elections', () => {
  it('a nested call that waits does not run after the lock is lost', async () => {
    const { world, a, b } = threeProcesses();
    const [mutex, work] = [locks(a).mutex('m', { reentrant: true }), vi.fn()];
    let results: unknown[] = [];
    const lose = () => b.kv.delete({ all: true }).then(() => world.pass(1_000));
    await Promise.allSettled([
      mutex.run(async () => (results = await Promise.allSettled([mutex.run(lose), mutex.run(work)]))),
    ]);
    expect(results[1]).toMatchObject({ reason: lost });
    expect(work).not.toHaveBeenCalled();
  });

  it('a fenced add beyond its bound returns the stored value', async () => {
    await using lock = await locks(threeProcesses().a).mutex('m').acquire();
    expect(await lock.kv.add('n', 3, { max: 2 })).toMatchObject({ ok: false, value: 0 });
    await lock.kv.add('n', 2);
    expect(await lock.kv.add('n', 1, { max: 2 })).toMatchObject({ ok: false, value: 2 });
  });

  it('a store closes although work under a local lock throws', async () => {
    const { world, a } = threeProcesses();
    world.engine.write = never;
    const work = vi.fn(({ signal }: { signal: AbortSignal }) =>
      once(signal, 'abort').then(() => signal.throwIfAborted()),
    );
    const ended = failure(locks(a).mutex('m', { onUnavailable: 'local' }).run(work, { timeoutMs: 500 }));
    await world.pass(600);
    expect(work).toHaveBeenCalled();
    await during(world, a.close());
    expect(await ended).toMatchObject({ code: 'ERR_CLOSED' });
  });

  it('a campaign is not repeated after an unexpected exception', async () => {
    const [{ world, a }, error] = [threeProcesses(), new TypeError('bug')];
    vi.spyOn(world.engine, 'write').mockRejectedValue(error);
    await expect(election(a).runWhileLeader(vi.fn(), { signal: new AbortController().signal })).rejects.toBe(error);
  });

  it('an idle session is replaced although its revocation fails', async () => {
    const { world, a } = threeProcesses();
    const [mutex, revoke] = [locks(a).mutex('m'), vi.fn().mockRejectedValue(refusal('ERR_STORAGE'))];
    await mutex.run(() => 1);
    beforeEachWrite(world, 'revokeLease', revoke);
    await world.pass(150_000, 1_000);
    expect(revoke).toHaveBeenCalledOnce();
    expect(await mutex.run(() => 2)).toBe(2);
  });

  it('a lock is not granted if the renewal of its session is answered too late', async () => {
    const { world, a } = threeProcesses();
    const mutex = recipes.createLocks(a.kv, { clock: a.clock, ttlMs: 10_000 }).mutex('m');
    beforeEachWrite(world, 'txn', () => (a.clock.ms += 8_500));
    beforeEachWrite(world, 'renewLeases', () => (a.clock.ms += 20_000));
    await expect(mutex.acquire()).rejects.toMatchObject(lost);
  });

  it('a lock is refused once a closing store has stopped its sessions', async () => {
    const { world, a } = threeProcesses();
    const mutex = locks(a).mutex('m');
    await mutex.run(() => 1);
    await during(
      world,
      a.lifecycle.runHandlers(() => expect.unreachable()),
    );
    await expect(mutex.acquire()).rejects.toMatchObject({ code: 'ERR_CLOSED', outcome: 'not-applied' });
  });

  it('a working leader refuses an unknown successor, and resigns if its successor has left', async () => {
    const { world, a, b } = threeProcesses();
    const stop = new AbortController();
    let refused: unknown;
    await election(a).runWhileLeader(
      async (lead) => {
        refused = await failure(lead.transferTo('b'));
        void failure(election(b).campaign({ signal: stop.signal }));
        await world.settle();
        await lead.transferTo('b');
        stop.abort();
        await world.settle();
      },
      { signal: stop.signal },
    );
    expect([refused, await world.keys()]).toMatchObject([conflict, []]);
  });
});

describe('a call that always loses its race gives up', () => {
  it('in setLimit', async () => {
    const { world, a, b } = threeProcesses();
    beforeEachWrite(world, 'put', () => locks(b).semaphore('s', { limit: 1 }).setLimit(2));
    await expect(locks(a).semaphore('s', { limit: 1 }).setLimit(3)).rejects.toMatchObject(conflict);
  });

  it('in transferTo, and stays the leader', async () => {
    const { world, a, b } = threeProcesses();
    const lead = await election(a).campaign();
    void election(b).campaign();
    await world.settle();
    beforeEachWrite(world, 'txn', async () => b.kv.delete((await world.keys())[1]!).then(() => world.settle()));
    await expect(lead.transferTo('b')).rejects.toThrow('kept changing');
    expect(lead.held).toBe(true);
  });

  it('for the last ids', async () => {
    const { world, a, b } = threeProcesses();
    beforeEachWrite(world, 'add', () => b.kv.add('~recipes/ids/i', 1));
    await expect(recipes.createIds(a.kv).block('i', { size: 100, max: 100 }).take()).rejects.toThrow(
      'took the last ids',
    );
  });
});

describe('a cache', () => {
  it('reports a foreign key among its epochs', async () => {
    const { kv, clock } = threeProcesses().a;
    await kv.put('~recipes/cache/c/epochs/x', '');
    await expect(recipes.createCache(kv, { name: 'c', clock }).invalidate('k')).rejects.toMatchObject(conflict);
  });

  it('that cannot start logs why, and still loads values', async () => {
    const [{ world, a }, logger] = [threeProcesses(), newLogger()];
    using open = vi.spyOn(LevelOne.prototype, 'open').mockRejectedValue(new Error('module not found'));
    await using cache = recipes.createCache(a.kv, { name: 'c', clock: a.clock, logger, load: () => 1 });
    expect(await during(world, cache.get('k'))).toBe(1);
    expect(open).toHaveBeenCalledOnce();
    expect(logger.error).toHaveBeenCalledWith(expect.anything(), "the cache 'c' cannot start");
  });
});

describe('a rate limiter', () => {
  it('does not call the cluster after a failed probe', async () => {
    const { world, a } = threeProcesses();
    for (const call of ['get', 'write'] as const)
      vi.spyOn(world.engine, call).mockRejectedValue(refusal('ERR_NO_LEADER'));
    const limits = limiter(a, { onUnavailable: 'deny' });
    await limits.take('k');
    await world.pass(300);
    await limits.take('k');
    await world.settle();
    world.engine.get = world.engine.write = never;
    expect(await limits.take('k')).toMatchObject({ ok: false });
  });

  it('reports a missing permission to measure the age of a record', async () => {
    const { world, a, b } = threeProcesses();
    await limiter(b).take('k');
    beforeEachWrite(world, 'attachLease', () => Promise.reject(refusal('ERR_PERMISSION')));
    await expect(limiter(a).take('k')).rejects.toMatchObject({ code: 'ERR_PERMISSION' });
  });

  it('allows a take if the record expires while its age is measured', async () => {
    const { world, a, b } = threeProcesses();
    await limiter(b).take('k');
    beforeEachWrite(world, 'attachLease', () => world.pass(200_000, 100_000));
    expect(await limiter(a, { onUnavailable: 'deny', timeoutMs: 600_000 }).take('k')).toMatchObject({ ok: true });
  });
});

describe('a registration', () => {
  const key = instanceKeys('pay', 'i').instance;

  it('keeps its status while it drains', async () => {
    const { world, a } = threeProcesses();
    const registration = await register(a, 'i');
    const drained = registration.drain();
    await expect(registration.setStatus('passing')).rejects.toMatchObject({ ...conflict, retryable: false });
    await during(world, drained);
  });

  it('that has not noticed its successor does not overwrite it', async () => {
    const { world, a, b } = threeProcesses();
    stallWatches(world);
    const first = await register(a, 'i');
    await register(b, 'i');
    const before = await b.kv.get(key);
    await expect(first.setStatus('maintenance')).rejects.toMatchObject(conflict);
    await world.settle();
    expect(await b.kv.get(key)).toEqual(before);
  });

  it('moves to a new lease if the store reports that its lease is gone', async () => {
    const { world, a } = threeProcesses();
    const registration = await register(a, 'i');
    const before = await a.kv.get(key);
    vi.spyOn(world.engine, 'write')
      .mockRejectedValueOnce(refusal('ERR_LEASE_NOT_FOUND'))
      .mockRejectedValueOnce(refusal('ERR_STORAGE'));
    await during(world, registration.setStatus('maintenance'));
    expect((await a.kv.get(key))!.lease).not.toBe(before!.lease);
  });
});

describe('cron', () => {
  it('claims a run with a new lease if the store reports that its lease is gone', async () => {
    const [{ world, a }, handler] = [threeProcesses(), vi.fn()];
    await recipes.createCron(a.kv, { clock: a.clock }).schedule('j', '* * * * * *', handler);
    await world.settle();
    const write = vi.spyOn(world.engine, 'write').mockRejectedValueOnce(refusal('ERR_LEASE_NOT_FOUND'));
    await world.pass(1_900);
    expect(write.mock.calls.map(([{ kind }]) => kind)).toContain('grantLease');
    expect(handler).toHaveBeenCalledOnce();
  });

  it('warns of a job that is scheduled twice', async () => {
    const [{ kv, clock }, logger] = [threeProcesses().a, newLogger()];
    const schedule = () => recipes.createCron(kv, { clock, logger }).schedule('j', '0 3 * * *', vi.fn());
    await schedule().then(schedule);
    expect(logger.warn).toHaveBeenCalledWith({ job: 'j' }, expect.stringContaining('scheduled twice'));
  });

  it('does not mistake an unreadable history for a cleared one', async () => {
    const { world, a } = threeProcesses();
    const history = new RunHistory(a.kv, 'j');
    expect(await history.clearedSince(99, {})).toBe(false);
    vi.spyOn(world.engine, 'range').mockRejectedValue(refusal('ERR_NO_LEADER'));
    await expect(history.clearedSince(1, {})).rejects.toMatchObject({ code: 'ERR_NO_LEADER' });
  });
});

describe('queues and topics', () => {
  it('a bulk whose first write is refused is not applied', async () => {
    const { world, a } = threeProcesses();
    vi.spyOn(world.engine, 'write').mockRejectedValue(refusal('ERR_NO_SPACE'));
    await expect(queue(a).addBulk([{ data: 1 }])).rejects.toMatchObject({
      code: 'ERR_NO_SPACE',
      outcome: 'not-applied',
    });
  });

  it('a worker whose lease is full claims again when a job ends', async () => {
    const { world, a, b } = threeProcesses();
    const running: (() => void)[] = [];
    queue(a).process(() => new Promise<void>((resolve) => running.push(resolve)), { concurrency: 2 });
    await queue(b).add(1);
    await world.pass(200);
    const write = world.engine.write.bind(world.engine);
    vi.spyOn(world.engine, 'write').mockImplementationOnce(write).mockRejectedValueOnce(refusal('ERR_TOO_LARGE'));
    await queue(b).add(2);
    await world.pass(200);
    expect(running).toHaveLength(1);
    running[0]!();
    await world.pass(200);
    expect(running).toHaveLength(2);
  });

  it('a publish succeeds if its time runs out while it waits for trimming', async () => {
    const { world, a } = threeProcesses();
    world.engine.range = never;
    const own = topic(a);
    const published = Promise.all(Array.from({ length: 600 }, () => own.publish(1, { timeoutMs: 100 })));
    await world.settle();
    expect(await Promise.race([published, Promise.resolve('waiting')])).toBe('waiting');
    expect(await during(world, published)).toHaveLength(600);
  });

  it('a group warns of messages that retention has deleted, and goes on', async () => {
    const [{ world, a, b }, logger] = [threeProcesses(), newLogger()];
    const receive = async () => {
      await using messages = topic(a, { logger }).subscribe({ group: 'g' });
      const message = (await messages.next()).value!;
      await message.ack();
      return message.data;
    };
    await topic(b).publish(1);
    await during(world, receive());
    for (const n of [2, 3]) await topic(b).publish(n);
    await during(world, b.close());
    expect(await during(world, receive())).toBe(3);
    expect(logger.warn).toHaveBeenCalledWith({ topic: 't', group: 'g' }, expect.stringContaining('retention deleted'));
  });
});

it.each<[string, unknown, object]>([
  ['a string', 'text', { name: 'Error', message: 'text' }],
  ['an error without a code', new RangeError('text'), { name: 'RangeError', message: 'text' }],
  ['a numeric code', { code: 5 }, { name: 'Error', code: 5 }],
  ['an unreadable value', { message: Object.create(null) }, { message: expect.stringContaining('cannot be read') }],
])('a singleton method that throws %s fails its call', async (_, thrown, expected) => {
  const { world, a, b } = threeProcesses();
  const singletons = ({ kv, clock }: Process) => recipes.createSingletons(kv, { clock });
  const server = singletons(a).singleton('s', { fail: vi.fn().mockRejectedValue(thrown) });
  for (const service of [singletons(b).singleton('s'), server])
    await expect(during(world, service.call('fail'))).rejects.toMatchObject(expected);
});

it('a request counts as sent if the name of its instance is not resolved in time', async () => {
  const { clock } = threeProcesses().a;
  const error = { syscall: 'connect', address: '127.0.0.1', port: 80 };
  const verdict = wasNotSent(error, { address: 'localhost', port: 80 }, clock);
  clock.ms += 60_000;
  clock.fire();
  expect(await verdict).toBe(false);
});

it('a follower of changes skips a value that it cannot decode', async () => {
  const { world, a } = threeProcesses();
  const loop = { clock: a.clock, signal: new AbortController().signal, logger: undefined, what: 'following' };
  const changes = follow(a.kv.withEncoding({ value: 'json' }), () => ['k'], { ...loop, since: 'changes' });
  await changes.next();
  for (const text of ['{', '1']) await a.kv.put('k', text);
  expect((await during(world, changes.next())).value).toMatchObject({
    isWhole: false,
    events: [{ entry: { value: 1 } }],
  });
});
