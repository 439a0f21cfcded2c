import type { RawBatch, WatchRequest } from '@coterie/kv';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { WatchFeeds, type WatchSource } from '../src/watch-feeds.js';

const request = { ranges: [], prev: false, initial: false, progress: false, overflow: 'resume' } as const;
const settle = () => new Promise((resolve) => setImmediate(resolve));
/** Three of these put a consumer too far behind. */
const value = new Uint8Array(3 << 19);

/** A log whose streams deliver one revision for each pull. */
class World {
  readonly feeds = new WatchFeeds();
  readonly open = new Set<() => void>();
  revision = 0;
  failure: Error | undefined;

  write() {
    this.revision++;
    for (const wake of this.open) wake();
  }

  source(from: number): WatchSource {
    let [next, closed, resume] = [from, false, () => {}];
    const wake = () => resume();
    this.open.add(wake);
    const pull = async () => {
      while (!closed && next > this.revision) await new Promise<void>((resolve) => (resume = resolve));
      if (this.failure !== undefined) throw this.failure;
      const events = [{ type: 'put', entry: { key: 'k', value } }];
      return closed ? undefined : [{ kind: 'change', revision: next++, events } as unknown as RawBatch];
    };
    const close = () => {
      closed = this.open.delete(wake) || closed;
      wake();
    };
    return { stream: { next: pull, close }, position: () => `${next}`, resume: (at) => this.source(at) };
  }

  watch(from = this.revision + 1, own: Partial<WatchRequest> = {}) {
    const stream = this.feeds.add({ ...request, ...own }, this.source(from));
    const seen: number[] = [];
    let reading: Promise<void> | undefined;
    const read = () =>
      (reading ??= stream.next().then((batches = []) => {
        seen.push(...batches.map(({ revision }) => revision));
        reading = undefined;
      }));
    return { from, seen, read, close: () => stream.close() };
  }
}

test('equal watches share a stream, others do not, and all get its error', async () => {
  const world = new World();
  const owns = [{}, {}, {}, { prev: true }, { overflow: 'error' }, { overflow: 'error' }] as const;
  const watches = owns.map((own) => world.watch(1, own));
  world.write();
  await Promise.all(watches.map(({ read }) => read()));
  await settle();
  expect(world.open.size).toBe(4);
  world.failure = new Error('compacted');
  world.write();
  for (const { read } of watches) await expect(read()).rejects.toBe(world.failure);
  expect(world.open.size).toBe(0);
});

test('a stuck consumer neither delays the others nor buffers without bound', async () => {
  const world = new World();
  const [fast, stuck] = [world.watch(), world.watch()];
  void stuck.read();
  for (let n = 0; n < 20; n++) {
    world.write();
    await fast.read();
    await settle();
  }
  // Its own stream is open and has been pulled once, so the member buffers for it again.
  await stuck.read();
  expect([fast.seen.length, stuck.seen, world.open.size]).toEqual([20, [1, 2, 3, 4, 5], 2]);
});

test('every watch gets every revision once and in order, however they open, read and close', async () => {
  const step = fc.tuple(fc.constantFrom('write', 'write', 'open', 'replay', 'read', 'read', 'close'), fc.nat(5));
  const run = async (steps: [string, number][]) => {
    const world = new World();
    const watches = [world.watch(), world.watch()];
    for (const [action, n] of steps) {
      if (action === 'write') world.write();
      else if (action === 'open') watches.push(world.watch());
      else if (action === 'replay') watches.push(world.watch(Math.max(1, world.revision - n)));
      else if (action === 'read') void watches[n % watches.length]?.read();
      else watches.splice(n, 1)[0]?.close();
      for (let tick = 0; tick < n * 3; tick++) await Promise.resolve();
    }
    for (const { from, seen, read, close } of watches) {
      const expected = Array.from({ length: world.revision - from + 1 }, (_, n) => from + n);
      while (seen.length < expected.length) await read();
      expect(seen).toEqual(expected);
      close();
    }
    expect(world.open.size).toBe(0);
  };
  await fc.assert(fc.asyncProperty(fc.array(step, { maxLength: 80, size: 'max' }), run), { numRuns: 500 });
});
