import { expect, test } from 'vitest';
import { expired, isAbandoned, nameOf, parseName, type NamedBackup } from '../src/catalog.js';

const at = (hour: number, revision = hour, uid = '7'): NamedBackup =>
  parseName(nameOf({ source: 'peer', clusterId: 'my_shop', uid, revision, wallMs: hour * 3_600_000 }, 3, true))!;

test('names keep their released form', () => {
  const name = 'my_shop-7_1970-01-02T01-00-00.000Z_r9_k3.backup.age';
  expect(at(25, 9)).toEqual({ name, history: 'my_shop-7', wallMs: 90_000_000, revision: 9, keys: 3 });
  for (const other of [`${name}.partial`, `old/${name}`, name.replace('-01-', '-13-'), 'shop.backup', ''])
    expect(parseName(other), other).toBeUndefined();
});

test.each([
  [1, 0, [1001]],
  [3, 0, [49, 1000, 1001]],
  [1, 3, [26, 49, 1001]],
  [2, 9, [2, 26, 49, 1000, 1001]],
])('keep with last %i and daily %i retains the hours %j', (last, daily, kept) => {
  const all = [1, 2, 25, 26, 49, 1000, 1001].map((hour) => at(hour));
  const gone = expired(all, at(1001), { last, daily });
  expect(all.filter((each) => !gone.includes(each)).map(({ revision }) => revision)).toEqual(kept);
});

test('a run deletes only earlier revisions of its own history, whatever the clocks say', () => {
  const all = [at(1, 1, '77'), at(900, 4), at(5), at(2, 6)];
  expect(expired(all, at(5), { last: 1, daily: 0 })).toEqual([at(900, 4)]);
  expect(all.filter(({ name }) => isAbandoned(name, at(5)))).toEqual([at(900, 4)]);
  expect([at(1, 1, '77').name, 'video'].map((name) => isAbandoned(name, at(26)))).toEqual([true, false]);
});
