import type { WatchRequest } from '@coterie/kv';
import type { StoreView } from '@coterie/store';
import { expect, test } from 'vitest';
import { InitialState, SharedViews } from '../../src/watch/initial-state.js';
import { settle } from '../machine/virtual-clock.js';

test('a closed initial state ends its scan, although other watches keep the view open', async () => {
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
