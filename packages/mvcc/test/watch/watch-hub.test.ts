import { describe, expect, test } from 'vitest';
import { keyAlone } from '@coterie/kv/commands';
import { settle } from '../machine/virtual-clock.js';
import { WatchWorld } from './watch-world.js';

const revisions = (batches: readonly { readonly revision: number }[]) => batches.map(({ revision }) => revision);

describe('a watch', () => {
  test('from a future revision survives a compaction below that revision', async () => {
    const world = new WatchWorld();
    const early = await world.watch({}).drain();
    const later = await world.watch({ fromRevision: 9 }).drain();
    for (let i = 0; i < 9; i++) world.put('k', String(i));
    // The state jumps by a snapshot, and while what it skipped is read, a part of that is compacted.
    const { changes } = world.store;
    const answers: (() => void)[] = [];
    world.store.changes = (...args) => void answers.push(() => changes.apply(world.store, args));
    world.install();
    world.compact(7);
    for (let answer = answers.shift(); answer !== undefined; answer = answers.shift()) {
      answer();
      await settle();
    }
    await early.drain();
    await later.drain();
    expect(early.error).toMatchObject({ code: 'ERR_COMPACTED', compactRevision: 7 });
    expect(later.error).toBeUndefined();
    expect(revisions(later.changes)).toEqual([9, 10]);
  });

  test('ends normally when its hub closes, also while its consumer waits', async () => {
    const world = new WatchWorld();
    const waiting = await world.watch({}).drain();
    const late = world.watch({});
    world.hub.close(() => undefined);
    await waiting.drain();
    await late.drain();
    expect([waiting.ended, waiting.error, late.ended, late.error]).toEqual([true, undefined, true, undefined]);
    expect(() => world.watch({})).toThrow(expect.objectContaining({ code: 'ERR_CLOSED' }));
    expect(world.hub.size).toBe(0);
  });

  test('reports where another watch can resume after it is closed', async () => {
    const world = new WatchWorld();
    const open = (key: string, initial = false) =>
      world.hub.watch({ ranges: [keyAlone(key)], prev: false, initial, progress: false, overflow: 'resume' });
    const watches = { quiet: open('x'), unread: open('k'), unopened: open('k'), loading: open('k', true) };
    await Promise.all([watches.quiet.next(), watches.unread.next(), watches.loading.next()]);
    for (const key of ['other', 'k', 'k']) world.put(key);
    world.publish();
    world.scheduler.run();
    for (const watch of Object.values(watches)) watch.close();
    expect(Object.values(watches).map(({ resumeRevision }) => resumeRevision)).toEqual([5, 3, undefined, undefined]);
  });

  test('rejects a call of next while another is pending', async () => {
    const world = new WatchWorld();
    const stream = world.hub.watch({
      ranges: [{ start: '' }],
      prev: false,
      initial: false,
      progress: false,
      overflow: 'resume',
    });
    await stream.next();
    const waiting = stream.next();
    await expect(stream.next()).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' });
    stream.close();
    expect(await waiting).toBeUndefined();
    expect(await stream.next()).toBeUndefined();
  });
});

describe('a watch that catches up', () => {
  test('waits without polling if the store is still empty', async () => {
    const world = new WatchWorld();
    const consumer = await world.watch({ fromRevision: 1 }).drain();
    expect(world.scheduler.idle).toBe(true);
    world.put('k');
    world.publish();
    await settle();
    expect(revisions(consumer.changes)).toEqual([2]);
  });

  test('after a snapshot is not failed by the compaction of revisions that did not match it', async () => {
    const world = new WatchWorld();
    const consumer = await world.watch({ ranges: [keyAlone('rare')] }).drain();
    for (let at = 0; at < 5; at++) world.put('k');
    world.publish();
    world.compact(6);
    world.put('rare');
    world.install();
    await consumer.drain();
    expect(consumer.error).toBeUndefined();
    expect(revisions(consumer.changes)).toEqual([7]);
  });

  test('yields to the event loop between chunks that have no matching event', async () => {
    const world = new WatchWorld();
    for (let at = 0; at < 12; at++) world.put('k');
    world.put('rare');
    world.publish();
    const consumer = world.watch({ fromRevision: 2, ranges: [keyAlone('rare')] });
    consumer.pull();
    await settle();
    consumer.pull();
    await settle();
    expect(consumer.changes).toEqual([]);
    await consumer.drain();
    expect(revisions(consumer.changes)).toEqual([14]);
  });
});

describe('a slow consumer', () => {
  test('with overflow: error gets ERR_WATCH_OVERFLOW with the last delivered revision', async () => {
    const world = new WatchWorld({ watchBytes: 1_000 });
    const consumer = world.watch({ overflow: 'error' });
    for (let at = 0; at < 50; at++) {
      world.put('k', 'x'.repeat(100));
      world.publish();
    }
    await consumer.drain();
    const last = revisions(consumer.changes).at(-1);
    expect(last).toBeGreaterThan(2);
    expect(consumer.error).toMatchObject({ code: 'ERR_WATCH_OVERFLOW', revision: last });
    expect(world.hub.size).toBe(0);
  });

  test('receives a single revision that is larger than watchBytes', async () => {
    const world = new WatchWorld({ watchBytes: 100 });
    const consumer = await world.watch({ overflow: 'error' }).drain();
    world.put('k', 'x'.repeat(10_000));
    world.publish();
    await consumer.drain();
    expect(revisions(consumer.changes)).toEqual([2]);
  });
});

describe('a watch with the initial state', () => {
  test('releases its view when it is closed early', async () => {
    const world = new WatchWorld();
    for (const key of ['a', 'b', 'c', 'd', 'e']) world.put(key);
    world.publish();
    const consumer = world.watch({ initial: true });
    consumer.pull();
    await settle();
    expect(world.store.views).toBe(1);
    consumer.close();
    await settle();
    expect(world.store.views).toBe(0);
  });
});

describe('progress of a watch', () => {
  test('is reported after progressRevisions without an event, if the watch asked for it', async () => {
    const world = new WatchWorld({ progressRevisions: 10 });
    const consumer = await world.watch({ progress: true, ranges: [keyAlone('rare')] }).drain();
    const silent = await world.watch({ ranges: [keyAlone('rare')] }).drain();
    for (let at = 0; at < 25; at++) {
      world.put('k');
      world.publish();
    }
    await consumer.drain();
    expect(consumer.batches.slice(1).map(({ kind, revision }) => [kind, revision])).toEqual([
      ['progress', 11],
      ['progress', 21],
    ]);
    world.put('rare');
    world.publish();
    await consumer.drain();
    expect(revisions(consumer.changes)).toEqual([27]);
    expect((await silent.drain()).batches).toHaveLength(2);
  });

  test('is reported after a compaction, and only the latest report is queued for an idle consumer', async () => {
    const world = new WatchWorld();
    const ranges = [keyAlone('rare')];
    const watch = world.hub.watch({ ranges, prev: false, initial: false, progress: true, overflow: 'resume' });
    await watch.next();
    for (const key of ['rare', 'k', 'k', 'k', 'k', 'k']) {
      world.put(key);
      world.publish();
      const effects = { changes: [], compactRevision: world.hub.offering, raised: false, sessionEvents: [] };
      world.hub.applied({ ...effects, replayBytes: 0 });
      world.scheduler.run();
    }
    expect((await watch.next())?.map(({ kind, revision }) => [kind, revision])).toEqual([
      ['change', 2],
      ['progress', 6],
    ]);
  });
});

describe('bad requests', () => {
  test.each([
    ['no ranges', { ranges: [] }, 'ERR_INVALID_ARGUMENT'],
    ['fromRevision 0', { fromRevision: 0 }, 'ERR_INVALID_ARGUMENT'],
    ['a fractional fromRevision', { fromRevision: 1.5 }, 'ERR_INVALID_ARGUMENT'],
    ['both fromRevision and initial', { fromRevision: 1, initial: true }, 'ERR_INVALID_ARGUMENT'],
    ['more ranges than watchRanges', { ranges: Array.from({ length: 3 }, () => keyAlone('k')) }, 'ERR_TOO_MANY_OPS'],
  ])('a watch with %s is refused with $2', (_, request, code) => {
    const world = new WatchWorld({ watchRanges: 2 });
    expect(() => world.watch(request)).toThrow(expect.objectContaining({ code }));
  });

  test('a watch beyond the limit on watches is refused with ERR_OVERLOADED', () => {
    const world = new WatchWorld({ watches: 2 });
    world.watch({}).close();
    world.watch({});
    world.watch({});
    expect(() => world.watch({})).toThrow(expect.objectContaining({ code: 'ERR_OVERLOADED' }));
  });
});

describe('progress of a watch that is behind', () => {
  test('is reported during the catch-up even if no event matches', async () => {
    const world = new WatchWorld({ progressRevisions: 10 });
    for (let at = 0; at < 40; at++) world.put('k');
    world.publish();
    const consumer = world.watch({ fromRevision: 2, progress: true, ranges: [keyAlone('rare')] });
    await consumer.drain();
    const told = consumer.batches.filter(({ kind }) => kind === 'progress').map(({ revision }) => revision);
    expect(told).toEqual([13, 25, 37]);
  });
});
