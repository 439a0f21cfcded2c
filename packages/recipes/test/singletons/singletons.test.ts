import { createSingletons, type ServedCall, type Singleton } from '@coterie/recipes';
import { describe, expect, test } from 'vitest';
import { failure, type Process, threeProcesses, World } from '../world.js';

const ttlMs = 10_000;

/** Methods that say who ran them. */
const methodsOf = (by: string) => ({
  echo: (args: unknown) => ({ by, args }),
  add: async (n: number, { kv }: ServedCall) => (await kv.add('sum', n)).value,
  fail: (): unknown => {
    throw Object.assign(new RangeError('too many'), { code: 'E_MANY' });
  },
  nothing: (): unknown => undefined,
});
type Methods = ReturnType<typeof methodsOf>;

const singletonsOf = ({ kv, clock }: Process) => createSingletons(kv, { clock, ttlMs });

async function setUp() {
  const { world, a, b, c } = threeProcesses();
  const first = singletonsOf(a).singleton('x', methodsOf('a'));
  await world.settle();
  const second = singletonsOf(b).singleton('x', methodsOf('b'));
  const caller: Singleton<Methods> = singletonsOf(c).singleton<Methods>('x');
  await world.settle();
  return { world, a, b, c, first, second, caller };
}

/** Keys of calls; the leaders have theirs. */
const callKeys = async (world: World) => (await world.keys()).filter((key) => key.includes('/calls/'));

describe('a singleton service', () => {
  test('runs on one process, and all can call it', async () => {
    const { world, a, first, second, caller } = await setUp();
    for (const each of [first, second, caller])
      expect(await each.call('echo', { n: [1, 'é', null] })).toEqual({ by: 'a', args: { n: [1, 'é', null] } });
    expect([await caller.call('add', 2), await first.call('add', 3)]).toEqual([2, 5]);
    expect(await caller.call('nothing')).toBeUndefined();
    await world.settle();
    expect(await callKeys(world)).toEqual([]);
    const writes = a.writes;
    await first.call('echo');
    expect(a.writes).toBe(writes);
  });

  test("passes on the name, message and code of a method's error, to local and remote callers", async () => {
    const { world, first, caller } = await setUp();
    for (const each of [first, caller]) {
      const error = await failure(each.call('fail'));
      expect(error).toBeInstanceOf(Error);
      expect({ ...error, name: error.name, message: error.message }).toEqual({
        name: 'RangeError',
        message: 'too many',
        code: 'E_MANY',
      });
    }
    await world.settle();
    expect(await callKeys(world)).toEqual([]);
  });

  test('exposes only its own methods, and no inherited ones', async () => {
    const { world, first, caller } = await setUp();
    for (const each of [first, caller] as unknown as Singleton<Record<string, () => unknown>>[]) {
      for (const method of ['constructor', 'toString', 'hasOwnProperty', '__proto__', 'valueOf', 'other'])
        expect(await failure(each.call(method))).toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument: 'method' });
    }
    class Base {
      inherited = undefined;
      hidden() {
        return 'hidden';
      }
    }
    class Service extends Base {
      readonly #secret = 42;
      tell() {
        return this.#secret;
      }
    }
    await using typed = singletonsOf(world.process('d')).singleton('typed', new Service());
    await world.settle();
    expect(await typed.call('tell')).toBe(42);
    expect((await failure(typed.call('hidden'))).code).toBe('ERR_INVALID_ARGUMENT');
  });

  test('fails over when it is closed, after its running calls have ended', async () => {
    const { world, first, caller } = await setUp();
    const events: string[] = [];
    const slow = singletonsOf(world.process('d')).singleton('slow', {
      work: async (_: unknown, { signal }: ServedCall) => {
        await new Promise((stop) => signal.addEventListener('abort', stop));
        await world.settle();
        events.push('ended');
        return 'done';
      },
    });
    await world.settle();
    const other = singletonsOf(world.process('e')).singleton('slow', { work: () => 'other' });
    await world.settle();
    const working = other.call('work');
    await world.settle();
    const closed = slow.close().then(() => events.push('closed'));
    expect(await working).toBe('done');
    await closed;
    expect(events).toEqual(['ended', 'closed']);
    await world.settle();
    expect(await other.call('work')).toBe('other');
    expect((await failure(slow.call('work'))).code).toBe('ERR_CLOSED');

    await first.close();
    await world.settle();
    expect(await caller.call('echo')).toEqual({ by: 'b' });
  });

  test('runs a call on the next leader if the crashed one had not started it', async () => {
    const { world, a, caller } = await setUp();
    a.kill();
    const call = caller.call('echo', 1);
    await world.pass(2 * ttlMs);
    expect(await call).toEqual({ by: 'b', args: 1 });
  });
});

describe('a call whose leader is lost while it runs', () => {
  test('fails with ERR_LEADER_LOST, and is not run again', async () => {
    const { world, a, b, c } = threeProcesses();
    const ran: string[] = [];
    const forever = (by: string) => ({
      work: () => {
        ran.push(by);
        return new Promise(() => undefined);
      },
    });
    singletonsOf(a).singleton('x', forever('a'));
    await world.settle();
    singletonsOf(b).singleton('x', forever('b'));
    const call = failure(singletonsOf(c).singleton('x').call('work'));
    await world.settle();
    a.kill();
    await world.pass(3 * ttlMs);
    expect(await call).toMatchObject({ code: 'ERR_LEADER_LOST', outcome: 'unknown', retryable: false });
    expect(ran).toEqual(['a']);
    expect(await callKeys(world)).toEqual([]);
  });

  test('is not run again by a new leader that is elected before the caller notices', async () => {
    const { world, a, b, c } = threeProcesses();
    const ran: string[] = [];
    for (const [process, by] of [
      [a, 'a'],
      [b, 'b'],
    ] as const) {
      singletonsOf(process).singleton('x', { work: () => new Promise(() => ran.push(by)) });
      await world.settle();
    }
    const call = failure(singletonsOf(c).singleton('x').call('work'));
    await world.settle();
    a.kill();
    await world.pass(ttlMs - 3_500);
    c.cut = true;
    await world.pass(4_500);
    c.cut = false;
    expect((await call).code).toBe('ERR_LEADER_LOST');
    expect(ran).toEqual(['a']);
  });

  test('never gets a result from the deposed leader', async () => {
    const { world, a, b, c } = threeProcesses();
    let end!: (value: string) => void;
    const methods = { work: () => new Promise<string>((resolve) => (end = resolve)), who: () => 'old' };
    const old = singletonsOf(a).singleton('x', methods);
    await world.settle();
    singletonsOf(b).singleton('x', { work: () => 'new', who: () => 'new' });
    const remote = failure(singletonsOf(c).singleton('x').call('work'));
    await world.settle();
    const [oldEnd, local] = [end, failure(old.call('work'))];
    // Somebody takes the leadership away, and the session goes on.
    await c.kv.delete({ prefix: '~recipes/singleton/x/lead/' });
    oldEnd('old');
    expect((await remote).code).toBe('ERR_LEADER_LOST');
    // Both see what is asked for, and one may do it.
    for (let i = 0; i < 5; i++) expect(await singletonsOf(c).singleton<typeof methods>('x').call('who')).toBe('new');
    a.blocked = true;
    await world.pass(2 * ttlMs);
    end('old');
    expect((await local).code).toBe('ERR_LEADER_LOST');
  });
});

describe('a caller', () => {
  test("that aborts or times out aborts the method's signal, and leaves no keys", async () => {
    const { world, a, b } = threeProcesses();
    const stopped: string[] = [];
    const service = singletonsOf(a).singleton('x', {
      work: (name: string, { signal }: ServedCall) =>
        new Promise((resolve) =>
          signal.addEventListener('abort', () => {
            stopped.push(name);
            resolve(0);
          }),
        ),
    });
    await world.settle();
    const remote = singletonsOf(b).singleton<{ work: (name: string) => unknown }>('x');
    const giveUp = new AbortController();
    const aborted = failure(remote.call('work', 'aborted', { signal: giveUp.signal }));
    const local = failure(service.call('work', 'local', { signal: giveUp.signal }));
    const late = failure(remote.call('work', 'late', { timeoutMs: 1_000 }));
    await world.settle();
    giveUp.abort();
    expect(await aborted).toMatchObject({ code: 'ERR_ABORTED', outcome: 'unknown' });
    expect(await local).toMatchObject({ code: 'ERR_ABORTED', outcome: 'unknown' });
    await world.pass(1_100);
    expect(await late).toMatchObject({ code: 'ERR_TIMEOUT', outcome: 'unknown' });
    expect(stopped.sort()).toEqual(['aborted', 'late', 'local']);
    expect(await callKeys(world)).toEqual([]);
  });

  test('that aborts is noticed by a leader whose watch was interrupted', async () => {
    const { world, a, b } = threeProcesses();
    const stopped: string[] = [];
    const work = (name: string, { signal }: ServedCall) =>
      new Promise(() => signal.addEventListener('abort', () => stopped.push(name)));
    singletonsOf(a).singleton('x', { work });
    await world.settle();
    const remote = singletonsOf(b).singleton<{ work: (name: string) => unknown }>('x');
    const giveUp = new AbortController();
    const first = failure(remote.call('work', 'first', { signal: giveUp.signal }));
    void remote.call('work', 'second').catch(() => undefined);
    await world.settle();
    a.watchesBreak = 3;
    giveUp.abort();
    expect((await first).code).toBe('ERR_ABORTED');
    await world.pass(ttlMs);
    expect(stopped).toEqual(['first']);
  });

  test('that crashes leaves no keys', async () => {
    const { world, c, caller } = await setUp();
    const nobody = singletonsOf(c).singleton('nobody').call('work');
    void nobody.catch(() => undefined);
    void caller.call('echo').catch(() => undefined);
    await world.settle();
    expect(await callKeys(world)).toHaveLength(1);
    c.kill();
    await world.pass(2 * ttlMs);
    expect(await callKeys(world)).toEqual([]);
  });

  test('gets an error for oversized arguments or results, and for results that are not JSON', async () => {
    const { world, a, b } = threeProcesses();
    const large = 'x'.repeat(300_000);
    const service = { large: () => large, promise: () => ({ map: new Map() }), map: () => new Map([[1, 2]]) };
    const here = singletonsOf(a).singleton('x', service);
    await world.settle();
    for (const each of [here, singletonsOf(b).singleton<typeof service>('x')]) {
      expect(await failure(each.call('large'))).toMatchObject({ code: 'ERR_TOO_LARGE', outcome: 'applied' });
      expect((await failure(each.call('map'))).message).toMatch(/the result cannot be written as JSON.*Map/);
      const refused = failure((each as unknown as Singleton<Record<string, (x: unknown) => 0>>).call('large', large));
      expect(await refused).toMatchObject({ code: 'ERR_TOO_LARGE', outcome: 'not-applied' });
    }
    await world.settle();
    expect(await callKeys(world)).toEqual([]);
  });
});

describe('too many calls', () => {
  test('of one handle are refused', async () => {
    const world = new World();
    const service = singletonsOf(world.process('a')).singleton('x');
    const giveUp = new AbortController();
    const calls = Array.from({ length: 1_000 }, () => failure(service.call('work', 0, { signal: giveUp.signal })));
    const refused = await failure(service.call('work'));
    expect(refused).toMatchObject({ code: 'ERR_OVERLOADED', retryable: true, outcome: 'not-applied' });
    giveUp.abort();
    await Promise.all(calls);
    await world.settle();
    expect(await callKeys(world)).toEqual([]);
  });

  test('in total are refused by the leader when their combined arguments exceed the size limit', async () => {
    const { world, a, b, c } = threeProcesses();
    const requests = a.kv.withEncoding<object>({ value: 'json' });
    const lease = await a.kv.lease({ ttlMs });
    const args = 'x'.repeat(255 * 1024);
    for (let n = 0; n < 257; n++)
      await requests.put(
        `~recipes/singleton/x/calls/${lease.id}.${n}/request`,
        { method: 'work', by: 'a', args },
        { lease },
      );
    const call = (what: string) => singletonsOf(b).singleton('x').call('work', what);
    const refused = failure(call(args));
    const small = call('small');
    await world.settle();
    singletonsOf(c).singleton('x', { work: (what: string) => what.length });
    expect(await refused).toMatchObject({ code: 'ERR_OVERLOADED', retryable: true, outcome: 'not-applied' });
    expect(await small).toBe(5);
  });

  test('in total are refused by the leader, which runs 100 at a time', async () => {
    const { world, a, b, c } = threeProcesses();
    const request = { method: 'work', by: 'a' };
    const requests = a.kv.withEncoding<object>({ value: 'json' });
    const lease = await a.kv.lease({ ttlMs });
    for (let n = 0; n < 10_000; n++)
      await requests.put(`~recipes/singleton/x/calls/${lease.id}.${n}/request`, request, { lease });
    const refused = failure(singletonsOf(b).singleton('x').call('work'));
    await world.settle();
    let running = 0;
    singletonsOf(c).singleton('x', { work: () => new Promise(() => running++) });
    expect(await refused).toMatchObject({ code: 'ERR_OVERLOADED', retryable: true, outcome: 'not-applied' });
    await world.settle();
    expect(running).toBe(100);
  });
});

test('a factory creates the methods for each leadership, and if it throws another process leads', async () => {
  const { world, a, b } = threeProcesses();
  const errors: unknown[] = [];
  const say = () => undefined;
  const logger = { debug: say, info: say, warn: say, error: (fields: unknown) => void errors.push(fields) };
  createSingletons(a.kv, { clock: a.clock, ttlMs, logger }).singleton('x', () => {
    throw new Error('no state');
  });
  await world.settle();
  const service = singletonsOf(b).singleton('x', async (lead) => {
    const { value } = await lead.kv.add('starts', 1);
    return { starts: () => value };
  });
  await world.pass(1_000);
  expect(await service.call('starts')).toBe(1);
  expect(errors.length).toBeGreaterThan(0);
});
