import { SeededRandom } from '@coterie/raft/testing';
import { expect, test } from 'vitest';
import { RecordCache } from '../src/memory/record-cache.js';
import { recordHeadBytes } from '../src/memory/record-codec.js';
import type { KeyRecord } from '../src/types.js';
import { bytes, makeRecord } from './fixture.js';

/** What `record(n)` takes in the cache, at most. */
const entryBytes = 104;

function record(at: number, value = bytes(`value ${at}`)): KeyRecord {
  return makeRecord(`key-${at}`, value, at + 2, undefined);
}

const upTo = (length: number): number[] => Array.from({ length }, (_, at) => at);
const cached = (cache: RecordCache, keys: number[]): number[] => keys.filter((at) => cache.has(`key-${at}`));

test('keeps a bounded number of records: the newest, and those that are read', () => {
  const cache = new RecordCache(100 * entryBytes);
  for (const at of upTo(5_000)) {
    cache.put(`key-${at}`, record(at));
    expect(cache.get('key-0')).toMatchObject({ modRevision: 2 });
  }
  const kept = cached(cache, upTo(5_000));
  expect(kept.length).toBeGreaterThan(80);
  expect(kept.length).toBeLessThanOrEqual(100);
  expect([kept[0], kept.at(-1)]).toEqual([0, 4_999]);
});

test('distinguishes an absent key from an unknown one, and from an empty value', () => {
  const cache = new RecordCache(2_000);
  cache.put('absent', undefined);
  cache.put('empty', record(1, new Uint8Array(0)));
  expect([cache.get('absent'), cache.get('other')]).toEqual([undefined, 'unknown']);
  expect(cache.get('empty')).toEqual(record(1, new Uint8Array(0)));
  cache.put('empty', undefined);
  cache.put('absent', record(2, new Uint8Array(0)));
  expect([cache.get('empty'), cache.get('absent')]).toEqual([undefined, record(2, new Uint8Array(0))]);
});

test('records that are replaced by larger ones count toward the cache limit with their new size', () => {
  const cache = new RecordCache(30_000);
  for (const at of upTo(50)) cache.put(`key-${at}`, record(at));
  for (const at of upTo(50)) cache.put(`key-${at}`, record(at, new Uint8Array(4_000)));
  expect(cached(cache, upTo(50))).toEqual([44, 45, 46, 47, 48, 49]);
  cache.put('larger than the cache', record(1, new Uint8Array(31_000)));
  expect(cache.bytes).toBeLessThan(30_000);
});

test('one large record evicts as many small ones as it needs', () => {
  const limit = 20_000 * entryBytes;
  const cache = new RecordCache(limit);
  for (const at of upTo(20_000)) cache.put(`key-${at}`, record(at));
  cache.put('large', record(1, new Uint8Array(1_000_000)));
  expect(cache.has('large')).toBe(true);
  expect(cache.bytes).toBeLessThan(limit + entryBytes);
});

test.each([10, 3_000])('a cached value of %i bytes does not retain the larger buffer that it is part of', (length) => {
  const cache = new RecordCache(30_000);
  const frame = new Uint8Array(100_000);
  cache.put('key', record(0, frame.subarray(0, length)));
  expect((cache.get('key') as KeyRecord).value.buffer.byteLength).toBeLessThanOrEqual(16 * 1024);
});

test('a record that was read does not change when its entry is overwritten or its memory is reused', () => {
  const cache = new RecordCache(300_000);
  const version = (at: number): KeyRecord => record(at, new Uint8Array(1_000).fill(at));
  const read = upTo(2_000).map((at) => {
    const key = `key-${at % 2 === 0 ? 0 : at}`;
    cache.put(key, version(at));
    return cache.get(key) as KeyRecord;
  });
  expect(read.every(({ value }, at) => Buffer.compare(value, version(at).value) === 0)).toBe(true);
});

test('records that fit in the cache are never evicted, in any order of reads and replacements', () => {
  const count = 1_000;
  const cache = new RecordCache(count * (entryBytes + 40));
  const random = new SeededRandom(7);
  for (const at of upTo(count)) cache.put(`key-${at}`, record(at));
  for (let i = 0; i < 30 * count; i++) {
    const at = random.nextInt(count);
    if (i % 3 === 0) cache.put(`key-${at}`, record(at, new Uint8Array(random.nextInt(40))));
    else expect(cache.has(`key-${at}`)).toBe(true);
  }
});

test('records that are not read are evicted before those that are', () => {
  const cache = new RecordCache(1_000 * entryBytes);
  const wanted = [...upTo(100), ...upTo(100).map((at) => 900 + at)];
  for (const at of upTo(1_000)) cache.put(`key-${at}`, record(at));
  cached(cache, wanted);
  for (let at = 1_000; at < 20_000; at++) {
    cache.put(`key-${at}`, record(at));
    cache.get(`key-${wanted[at % 200]}`);
  }
  expect(cached(cache, upTo(1_000))).toEqual(wanted);
});

test('under random writes, the cache returns no stale record, counts its live keys and stays bounded', () => {
  const limit = 60_000;
  const cache = new RecordCache(limit);
  const random = new SeededRandom(11);
  const newest = new Map<string, KeyRecord | undefined>();
  const same = (found: KeyRecord | undefined, put: KeyRecord | undefined): boolean =>
    found?.crc32c === put?.crc32c && (put === undefined || Buffer.compare(found!.value, put.value) === 0);
  for (let i = 0; i < 30_000; i++) {
    const key = `k\u00ff\0-${random.nextInt(400)}`;
    if (random.nextInt(3) > 0) {
      const length = random.nextInt([8, 8, 600, 2_500][random.nextInt(4)]!);
      const put = random.nextInt(10) === 0 ? undefined : record(i, new Uint8Array(length).fill(i));
      cache.put(key, put);
      newest.set(key, put);
    }
    const found = cache.get(key);
    if (found !== 'unknown') expect(same(found, newest.get(key))).toBe(true);
    if (i % 500 !== 0) continue;
    expect(cache.live).toBe([...newest].filter(([one, put]) => put !== undefined && cache.has(one)).length);
    expect(cache.bytes).toBeLessThan(1.35 * limit);
  }
  cache.clear();
  expect([cache.live, [...newest.keys()].some((key) => cache.has(key))]).toEqual([0, false]);
});

test.each(['resized', 'deleted'])(
  'unchanged records do not retain the memory of neighbors that are repeatedly %s',
  (how) => {
    const cache = new RecordCache(64 << 20);
    const busy = [record(0, new Uint8Array(1_000)), how === 'deleted' ? undefined : record(0, new Uint8Array(900))];
    for (const at of upTo(2_000)) {
      cache.put(`key-${at}`, record(at));
      for (const n of upTo(16)) cache.put('busy', busy[n % 2]);
    }
    expect(upTo(2_000).map((at) => cache.get(`key-${at}`))).toEqual(upTo(2_000).map((at) => record(at)));
    expect(cache.bytes).toBeLessThan(1 << 20);
  },
);

test('short-lived keys neither fill the cache nor evict long-lived ones', () => {
  const cache = new RecordCache(64 << 20);
  for (const at of upTo(50_000)) {
    cache.put(`key-${at}`, record(at));
    if (at % 100 > 0) cache.put(`key-${at}`, undefined);
  }
  const known = cached(cache, upTo(50_000));
  expect(known.length).toBeLessThan(5_000);
  expect(known.filter((at) => cache.get(`key-${at}`) !== undefined)).toEqual(upTo(500).map((at) => at * 100));
  expect(cache.live).toBe(500);
});

test('maintenance ticks free the memory of deleted records, without a further write', () => {
  const cache = new RecordCache(64 << 20);
  for (const at of upTo(20_000)) cache.put(`key-${at}`, record(at));
  for (const at of upTo(20_000).reverse()) cache.put(`key-${at}`, undefined);
  for (let ticks = 0; ticks < 3; ticks++) cache.tick();
  expect(cache.bytes).toBeLessThan(800_000);
});

test('a large value from the disk is kept and read without a copy', () => {
  const cache = new RecordCache(1 << 20);
  const value = new Uint8Array(recordHeadBytes + 10_000).subarray(recordHeadBytes);
  cache.put('k', { value, createRevision: 1, modRevision: 1, version: 1, lease: 0, crc32c: 0 });
  expect((cache.get('k') as { value: Uint8Array }).value).toBe(value);
});
