import { expect, test } from 'vitest';
import { ChangeIndex, type ChangePlace } from '../src/history/change-index.js';
import { hashOf } from '../src/memory/record-index.js';

function sealed(count: number, placeOf: (at: number) => ChangePlace) {
  const index = new ChangeIndex();
  for (let at = 0; at < count; at++) index.add({ key: `k${at}`, createRevision: 1, deleted: false }, placeOf(at));
  index.seal();
  return index;
}

test.each<[string, number, (at: number) => ChangePlace]>([
  ['small changes', 1_000, (at) => ({ revision: 2 ** 40 + at, position: 100 * at, bytes: 100 })],
  ['more than 65,535 changes', 70_000, (at) => ({ revision: 5 + at, position: 100 * at, bytes: 100 })],
  ['large changes', 10, (at) => ({ revision: 5 + at, position: 65_536 * at, bytes: 65_536 })],
  ['large gaps between revisions', 10, (at) => ({ revision: 5 + 2 ** 33 * at, position: 100 * at, bytes: 100 })],
])('a sealed index of a history file finds changes by key and revision, with %s', (_, count, placeOf) => {
  const index = sealed(count, placeOf);
  for (let at = 0; at < count; at += Math.ceil(count / 100)) {
    const [hash, place] = [hashOf(`k${count - 1 - at}`), placeOf(count - 1 - at)];
    expect(index.first(hash, place.revision - 1, -1)).toEqual(place);
    expect(index.first(hash, place.revision, -1)).toBeUndefined();
  }
});

test('a sealed index uses about 15 bytes for each small change', () => {
  const index = sealed(10_000, (at) => ({ revision: 5 + at, position: 100 * at, bytes: 100 }));
  expect(Math.round(index.bytes / 10_000)).toBe(15);
});
