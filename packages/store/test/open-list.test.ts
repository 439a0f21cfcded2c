import { expect, it } from 'vitest';
import { OpenList } from '../src/open-list.js';

it('items keep their order when others are removed, and removing one twice is harmless', () => {
  const list = new OpenList<string[]>();
  const removers = ['a', 'b', 'c', 'd', 'e'].map((name) => list.add([name]));
  for (const at of [2, 0, 4, 2, 4]) removers[at]!();
  const removeLast = list.add(['f']);
  expect([list.size, list.items.flat()]).toEqual([3, ['b', 'd', 'f']]);
  for (const remove of [...removers, removeLast]) remove();
  expect([list.size, list.items]).toEqual([0, []]);
});
