import { getEventListeners } from 'node:events';
import { CoterieError, hasCode } from '@coterie/errors';
import type { CallOptions, Kv } from '@coterie/kv';
import { describe, expect, it, vi } from 'vitest';
import { createBarriers, createQueue, type RecipeClock } from '../../src/index.js';
import { readWindowOf } from '../../src/kernel/read-window.js';
import { waitWatchesOf } from '../../src/kernel/wait-watches.js';
import { threeProcesses } from '../world.js';

interface Kind {
  begin(kv: Kv, name: string): Promise<unknown>;
  wait(kv: Kv, name: string, opts?: CallOptions): Promise<unknown>;
  end(kv: Kv, name: string): Promise<unknown>;
}

/** The clock of the process that waits. */
let clock: RecipeClock;
const queueIn = (kv: Kv) => createQueue<string>(kv, { name: 'q', resultRetentionMs: 100, clock });
const kinds: Record<string, Kind> = {
  results: {
    begin: (kv, id) => queueIn(kv).add(id, { id }),
    wait: (kv, id, opts) =>
      queueIn(kv)
        .result(id, opts)
        .catch((error: unknown) => {
          if (!hasCode(error, 'ERR_RESULT_GONE')) throw error;
        }),
    end: (kv, id) => queueIn(kv).cancel(id),
  },
  barriers: {
    begin: (kv, name) => createBarriers(kv).barrier(name).hold(),
    wait: (kv, name, opts) => createBarriers(kv, { clock }).barrier(name).wait(opts),
    end: (kv, name) => createBarriers(kv).barrier(name).release(),
  },
  latches: {
    begin: (kv, name) => createBarriers(kv).latch(name).init(1),
    wait: (kv, name, opts) => createBarriers(kv, { clock }).latch(name).wait(opts),
    end: (kv, name) => createBarriers(kv).latch(name).countDown('only'),
  },
};
/** So many waits have a watch each. The benchmark `habits` reaches the real number. */
const alone = 4;
const names = Array.from({ length: 70 }, (_, n) => `n${n}`);

/** After `crowd()`, further waits share their watches. */
async function setUp() {
  const { world, a, b } = threeProcesses();
  clock = a.clock;
  waitWatchesOf(a.kv).aloneMax = alone;
  const barrier = createBarriers(a.kv, { clock }).barrier('crowd');
  await barrier.hold();
  const crowd = () => {
    for (let n = 0; n < alone; n++) barrier.wait().catch(() => undefined);
  };
  const ended = new Map<string, unknown>();
  const track = (name: string, wait: Promise<unknown>) =>
    void wait.then(
      (result) => ended.set(name, result ?? 'done'),
      (error: unknown) => ended.set(name, (error as CoterieError).code),
    );
  return { world, a, b, ended, track, crowd };
}

async function gathered(world: ReturnType<typeof threeProcesses>['world']) {
  await world.settle();
  await world.pass(20, 20);
}

const all = (chosen: string[], outcome: string) => new Map(chosen.map((name) => [name, outcome]));

describe.each(Object.entries(kinds))('many waits for %s', (_, { begin, wait, end }) => {
  async function waiting(opts: (name: string) => CallOptions = () => ({})) {
    const scene = await setUp();
    await Promise.all(names.map((name) => begin(scene.b.kv, name)));
    scene.crowd();
    for (const name of names) scene.track(name, wait(scene.a.kv, name, opts(name)));
    return scene;
  }

  it.each([0, 2])('share watches, and each ends with its own key, after %i broken watches', async (broken) => {
    const { world, a, b, ended } = await waiting();
    await gathered(world);
    expect(a.openWatches).toBe(alone + 2);
    a.watchesBreak = broken;
    for (const name of ['n1', 'n69']) await end(b.kv, name);
    await world.pass(2_000);
    expect(ended).toEqual(all(['n1', 'n69'], 'done'));
    await Promise.all(names.map((name) => end(b.kv, name)));
    await gathered(world);
    expect(ended).toEqual(all(names, 'done'));
    expect(a.openWatches).toBe(alone);
  });

  it.each(['before', 'after'])('can be aborted %s their watch opens, and the last one goes on', async (when) => {
    const abort = new AbortController();
    const { world, a, b, ended } = await waiting((name) => (name === 'n69' ? {} : { signal: abort.signal }));
    if (when === 'after') await gathered(world);
    abort.abort();
    await gathered(world);
    expect(ended).toEqual(all(names.slice(0, -1), 'ERR_ABORTED'));
    expect([a.openWatches, getEventListeners(abort.signal, 'abort')]).toEqual([alone + 1, []]);
    await end(b.kv, 'n69');
    await gathered(world);
    expect([ended.get('n69'), a.openWatches]).toEqual(['done', alone]);
  });

  it('reject when the store closes', async () => {
    const { world, a, ended } = await waiting();
    await gathered(world);
    await a.close();
    await gathered(world);
    expect(ended).toEqual(all(names, 'ERR_CLOSED'));
  });

  it('see an end that is undone before their watch opens, but not one from before they began', async () => {
    const { world, a, b, ended, track, crowd } = await setUp();
    await begin(b.kv, 'n');
    crowd();
    track('early', wait(a.kv, 'n'));
    await world.settle();
    await end(b.kv, 'n');
    await createBarriers(b.kv).latch('n').delete();
    await begin(b.kv, 'n');
    track('late', wait(a.kv, 'n'));
    await world.settle();
    expect(a.openWatches).toBe(alone);
    await gathered(world);
    expect(ended).toEqual(all(['early'], 'done'));
  });

  it('keep equal names in two namespaces apart', async () => {
    const { world, a, b, ended, track, crowd } = await setUp();
    for (const space of ['x/', 'y/']) await begin(b.kv.namespace(space), 'n');
    crowd();
    for (const space of ['x/', 'y/']) track(space, wait(a.kv.namespace(space), 'n'));
    await gathered(world);
    await end(b.kv.namespace('y/'), 'n');
    await gathered(world);
    expect(ended).toEqual(all(['y/'], 'done'));
  });
});

describe('waits that share a watch', () => {
  it.each(['results', 'barriers'])('for %s do not end on the old state of a member that lags', async (kind) => {
    const { world, a, b, ended, track, crowd } = await setUp();
    const { begin, wait, end } = kinds[kind]!;
    // The engine acts as a member that has yet to apply `begin`. Only reads through the leader wait for that.
    let catchUp = (): void => undefined;
    const caughtUp = new Promise<void>((resolve) => (catchUp = resolve));
    const range = world.engine.range.bind(world.engine);
    vi.spyOn(world.engine, 'range').mockImplementation(async (request, control) => {
      if (request.consistency !== 'serializable') await caughtUp;
      return range(request, control);
    });
    crowd();
    for (const name of ['x', 'y']) track(name, wait(a.kv, name));
    await gathered(world);
    for (const name of ['x', 'y']) await begin(b.kv, name);
    catchUp();
    await gathered(world);
    expect(ended).toEqual(new Map());
    expect(a.openWatches).toBe(alone + 1);
    await end(b.kv, 'y');
    await gathered(world);
    expect(ended).toEqual(all(['y'], 'done'));
  });

  it('decode their values as their own recipe does', async () => {
    const { world, a, b, ended, track, crowd } = await setUp();
    const mixed = Object.entries(kinds);
    for (const [name, { begin }] of mixed) await begin(b.kv, name);
    crowd();
    for (const [name, { wait }] of mixed) track(name, wait(a.kv, name));
    await gathered(world);
    for (const [name, { end }] of mixed) await end(b.kv, name);
    await gathered(world);
    expect(ended).toEqual(all(Object.keys(kinds), 'done'));
  });

  it('get results that expire before the watch delivers them', async () => {
    const { world, a, b, ended, track, crowd } = await setUp();
    await queueIn(b.kv).addBulk(names.map((id) => ({ id, data: id })));
    crowd();
    for (const id of names) track(id, queueIn(a.kv).result(id));
    await gathered(world);
    a.cut = true;
    queueIn(b.kv).process(({ data }) => data, { concurrency: 70 });
    await world.pass(500);
    expect(await queueIn(b.kv).get('n69')).toBeUndefined();
    a.cut = false;
    await gathered(world);
    expect(ended).toEqual(new Map(names.map((id) => [id, id])));
  });

  it("are not held up by another wait's unreadable value", async () => {
    const { world, a, b, ended, track, crowd } = await setUp();
    const { begin, wait, end } = kinds['latches']!;
    await b.kv.put('~recipes/latch/bad', 'no JSON');
    await begin(b.kv, 'good');
    crowd();
    for (const name of ['bad', 'good']) track(name, wait(a.kv, name));
    await gathered(world);
    await end(b.kv, 'good');
    await gathered(world);
    expect(ended).toEqual(all(['good'], 'done'));
  });
});

const free = 20;

/** Takes all but `free` of the 15,360 turns to read, because so many real waits take seconds. */
async function nearlyFullWindow() {
  const scene = await setUp();
  for (let n = free; n < 15_360; n++) readWindowOf(scene.a.kv).tryEnter();
  return scene;
}

it('at most 15,360 waits read at once, and one that is aborted before its turn leaves the queue', async () => {
  const { world, a, ended, track } = await nearlyFullWindow();
  let answer = (): void => undefined;
  const answered = new Promise<void>((resolve) => (answer = resolve));
  const range = world.engine.range.bind(world.engine);
  const reads = vi.spyOn(world.engine, 'range').mockImplementation((...args) => answered.then(() => range(...args)));
  const open = createBarriers(a.kv).barrier('open');
  const abort = new AbortController();
  const first = Promise.all(Array.from({ length: free }, () => open.wait()));
  track('aborted', open.wait({ signal: abort.signal }));
  const last = open.wait();
  await vi.waitUntil(() => world.settle().then(() => reads.mock.calls.length >= free), 30_000);
  await world.settle();
  abort.abort();
  await world.settle();
  expect([reads.mock.calls.length, ended]).toEqual([free, all(['aborted'], 'ERR_ABORTED')]);
  answer();
  await Promise.all([first, last]);
  expect(reads.mock.calls.length).toBe(free + 1);
});

it('a wait still gets its turn to read after all others were aborted during their reads', async () => {
  const { world, a, ended, track } = await nearlyFullWindow();
  let giveUp = (): void => undefined;
  const error = new CoterieError('ERR_ABORTED', { message: 'the read was aborted' });
  const unanswered = new Promise<never>((_, reject) => (giveUp = () => reject(error)));
  const reads = vi.spyOn(world.engine, 'range').mockImplementation(() => unanswered);
  const open = createBarriers(a.kv).barrier('open');
  const abort = new AbortController();
  const first = Promise.allSettled(Array.from({ length: free }, () => open.wait({ signal: abort.signal })));
  await vi.waitUntil(() => world.settle().then(() => reads.mock.calls.length >= free), 30_000);
  reads.mockRestore();
  abort.abort();
  giveUp();
  await first;
  track('later', open.wait());
  await gathered(world);
  expect(ended).toEqual(all(['later'], 'done'));
});

it('reads that timed out during an outage do not delay the waits that begin after it', async () => {
  const { world, a, ended, track } = await nearlyFullWindow();
  const timeout = new CoterieError('ERR_TIMEOUT', { message: 'no answer' });
  const reads = vi.spyOn(world.engine, 'range').mockRejectedValue(timeout);
  const open = createBarriers(a.kv, { clock }).barrier('open');
  const abort = new AbortController();
  track('given up', open.wait({ signal: abort.signal }));
  await world.pass(5_000);
  abort.abort();
  await world.settle();
  expect(ended).toEqual(all(['given up'], 'ERR_ABORTED'));

  // Without answers, only the reads that begin at once are counted.
  reads.mockClear().mockImplementation(() => new Promise<never>(() => undefined));
  for (let n = 0; n < free; n++) open.wait().catch(() => undefined);
  await gathered(world);
  expect(reads).toHaveBeenCalledTimes(free);
});

// Only its timeout moves a client's read from a member that lags to the leader.
it("a wait behind thousands of others keeps the store's timeout for its read", async () => {
  const { world, a } = await nearlyFullWindow();
  const reads = vi.spyOn(world.engine, 'range');
  await createBarriers(a.kv, { clock }).barrier('open').wait();
  expect(reads.mock.calls.map(([, control]) => control?.timeoutMs)).toEqual([undefined]);
});

describe('while waits queue for a turn to read', () => {
  async function timedOutBesideQueue() {
    const scene = await nearlyFullWindow();
    let timeOut = (): void => undefined;
    const error = new CoterieError('ERR_TIMEOUT', { message: 'no answer' });
    const unanswered = new Promise<never>((_, reject) => (timeOut = () => reject(error)));
    const reads = vi.spyOn(scene.world.engine, 'range').mockImplementation(() => unanswered);
    const open = createBarriers(scene.a.kv, { clock }).barrier('open');
    const abort = new AbortController();
    for (let n = 0; n < free + 5; n++) open.wait({ signal: abort.signal }).catch(() => undefined);
    await gathered(scene.world);
    reads.mockClear().mockImplementation(() => new Promise<never>(() => undefined));
    timeOut();
    await scene.world.pass(2_000);
    return { ...scene, reads, open, abort };
  }

  it('a timed-out read keeps its turn, because it still counts as an open call', async () => {
    const { reads } = await timedOutBesideQueue();
    expect(reads).not.toHaveBeenCalled();
  });

  it('the kept turns return when the last queued wait is aborted', async () => {
    const { world, reads, open, abort } = await timedOutBesideQueue();
    abort.abort();
    await world.settle();
    for (let n = 0; n < free; n++) open.wait().catch(() => undefined);
    await gathered(world);
    expect(reads).toHaveBeenCalledTimes(free);
  });

  it('512 turns go on after all reads have timed out, and the others return when the queue is empty', async () => {
    const window = readWindowOf((await setUp()).a.kv);
    const takeAll = () => {
      let turns = 0;
      while (window.tryEnter()) turns++;
      return turns;
    };
    const turns = takeAll();
    let admitted = 0;
    for (let n = 0; n < 513; n++) void window.enter(new AbortController().signal).then(() => admitted++);
    for (let n = 0; n < turns; n++) window.leave(true);
    await Promise.resolve();
    expect([admitted, takeAll()]).toEqual([512, 0]);
    window.leave(false);
    await Promise.resolve();
    expect([admitted, takeAll()]).toEqual([513, turns - 512]);
  });
});
