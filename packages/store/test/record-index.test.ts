import { SeededRandom } from '@coterie/raft/testing';
import { expect, test, vi } from 'vitest';
import { hashOf, RecordIndex } from '../src/memory/record-index.js';
import { none, RecordLog } from '../src/memory/record-log.js';

/** Keys whose search starts at one of the last four slots, in every table of up to 1,024 slots. */
function colliding(count: number): string[] {
  const keys: string[] = [];
  for (let n = 0; keys.length < count; n++) if ((hashOf(`key-${n}`) & 1_023) >= 1_020) keys.push(`key-${n}`);
  return keys;
}

const ordinary = ['', 'a', '\u00ff', '\0', 'x'.repeat(4_096), ...Array.from({ length: 200 }, (_, at) => `key-${at}`)];

test.each([
  ['ordinary keys', ordinary],
  ['colliding keys', [...colliding(150), ...ordinary.slice(0, 40)]],
])('the record index behaves like a Map under random sets and deletes of %s', (_, keys) => {
  const random = new SeededRandom(1);
  const log = new RecordLog();
  const index = new RecordIndex(log);
  const plain = new Map<string, number>();
  for (let step = 0; step < 10_000; step++) {
    const key = keys[random.nextInt(keys.length)]!;
    if (random.nextInt(3) === 0) {
      index.delete(key);
      plain.delete(key);
    } else {
      plain.set(key, log.append(key, undefined));
      index.set(key, plain.get(key)!);
    }
    const other = random.nextInt(2) === 0 ? key : keys[random.nextInt(keys.length)]!;
    expect(index.get(other)).toBe(plain.get(other) ?? none);
  }
  expect(index.size).toBe(plain.size);
  expect(keys.map((key) => index.get(key))).toEqual(keys.map((key) => plain.get(key) ?? none));
});

test('two keys with the same hash are stored and deleted independently', () => {
  const seen = new Map<number, string>();
  let second: string;
  for (let n = 0; !seen.has(hashOf((second = `${n * 7_919}/${n}`))); n++) seen.set(hashOf(second), second);
  const first = seen.get(hashOf(second))!;
  const log = new RecordLog();
  const index = new RecordIndex(log);
  index.set(first, log.append(first, undefined));
  expect(index.get(second)).toBe(none);
  index.set(second, log.append(second, undefined));
  index.delete(first);
  expect([index.get(first), log.key(index.get(second))]).toEqual([none, second]);
});

test('growing the hash table reads no entry of the record log', () => {
  const log = new RecordLog();
  const index = new RecordIndex(log);
  const reads = [vi.spyOn(log, 'key'), vi.spyOn(log, 'hasKey')];
  for (let n = 0; n < 5_000; n++) index.set(`key-${n}`, log.append(`key-${n}`, undefined));
  expect(reads.map(({ mock }) => mock.calls.length)).toEqual([0, 0]);
});
