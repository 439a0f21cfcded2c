import type { WatchRequest } from '@coterie/kv';
import { inRange, keyAlone, type KeyRange } from '@coterie/kv/commands';
import type { StoreView } from '@coterie/store';
import { expect, test } from 'vitest';
import { InitialState, SharedViews } from '../../src/watch/initial-state.js';
import { settle } from '../machine/virtual-clock.js';
import { WatchWorld } from './watch-world.js';

/** The keys of each page of a watch's initial state. */
async function initialPages(keys: string[], value: string, ranges: KeyRange[]): Promise<string[][]> {
  const world = new WatchWorld();
  for (const key of keys) world.put(key, value);
  world.publish();
  const { batches } = await world.watch({ initial: true, ranges }).drain();
  expect(batches.at(-1)?.kind).toBe('synced');
  return batches
    .filter(({ kind }) => kind === 'initial')
    .map(({ events }) => events.map((event) => (event.type === 'put' ? event.entry.key : event.key)));
}

test.each([3, 4, 5])(
  'a watch of %i keys and ranges gets its whole initial state, whichever are empty',
  async (count) => {
    const names = ['a', 'b', 'c', 'd', 'e'].slice(0, count);
    const ranges = names.map((name, at) => (at % 2 === 0 ? keyAlone(name) : { start: name, end: `${name}3` }));
    for (let subset = 0; subset < 2 ** count; subset++) {
      const present = names.filter((_, at) => (subset & (1 << at)) !== 0);
      const keys = present.flatMap((name) => [name, `${name}1`, `${name}2`, `${name}3`]);
      const pages = await initialPages(keys, '', ranges);
      expect(pages.flat()).toEqual(keys.filter((key) => ranges.some((range) => inRange(key, range))));
    }
  },
);

test('each range has its own page, so a paused watch of many keys holds only one value', async () => {
  const keys = Array.from({ length: 8 }, (_, at) => `k${at}`);
  expect(await initialPages(keys, 'x', keys.map(keyAlone))).toEqual(keys.map((key) => [key]));
});

test('closing a watch ends the scan of its initial state, even if other watches share the view', async () => {
  const record = { value: new Uint8Array(1), createRevision: 1, modRevision: 1, version: 1, lease: 0, crc32c: 0 };
  let scans = 0;
  const view: StoreView = {
    revision: 1,
    get: () => Promise.resolve(record),
    async *scan() {
      scans++;
      try {
        for (;;) yield await Promise.resolve([{ key: 'k', record }]);
      } finally {
        scans--;
      }
    },
    close: () => Promise.resolve(),
  };
  const views = new SharedViews(() => view);
  const states = Array.from({ length: 3 }, () => new InitialState(views.at(1), [{ start: '' }]));
  for (const state of states) await state.page({} as WatchRequest);
  const reading = states[1]!.page({} as WatchRequest);
  states[0]!.close();
  states[1]!.close();
  await reading;
  await settle();
  expect(scans).toBe(1);
});
