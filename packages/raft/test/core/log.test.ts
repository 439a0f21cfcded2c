import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Durability } from '../../src/core/durability.js';
import { RaftLog } from '../../src/core/log.js';
import type { Entry } from '../../src/core/messages.js';
import { confOf, logOf } from './scripted-cluster.js';

const origin = { index: 0, term: 0 };

function entries(first: number, ...terms: number[]): Entry[] {
  return terms.map((term, i) => ({ term, index: first + i, kind: 'normal', data: new Uint8Array(10) }));
}

function terms(log: RaftLog): number[] {
  return Array.from({ length: log.lastIndex - log.startIndex }, (_, i) => log.termAt(log.firstIndex + i) as number);
}

describe('the log', () => {
  test('replaces a conflicting entry and all later ones, at any index', () => {
    for (let first = 1; first <= 6; first++) {
      const log = new RaftLog(origin, logOf(1, 1, 2, 2, 3), 0, 0);
      log.append(entries(first, 4, 4));
      expect(terms(log)).toEqual([...[1, 1, 2, 2, 3].slice(0, first - 1), 4, 4]);
      expect(log.staged).toBe(first);
      expect([log.lastIndex, log.lastTerm]).toEqual([first + 1, 4]);
    }
  });

  test('throws on an append that leaves a gap or overwrites a committed entry', () => {
    const log = new RaftLog(origin, logOf(1, 1, 2), 2, 0);
    expect(() => log.append(entries(5, 3))).toThrow(/invariant/);
    expect(() => log.append(entries(2, 3))).toThrow(/invariant/);
  });

  test('returns terms from its start index to its last index, and undefined elsewhere', () => {
    const log = new RaftLog({ index: 5, term: 2 }, entries(6, 3, 3), 5, 5);
    expect([4, 5, 6, 7, 8].map((index) => log.termAt(index))).toEqual([undefined, 2, 3, 3, undefined]);
    expect(log.matches(9, 0)).toBe(false);
  });

  test('keeps the term of the last compacted entry, and frees the compacted bytes', () => {
    const log = new RaftLog(origin, entries(1, 1, 2, 3, 3), 4, 4);
    expect(log.bytes).toBe(40);
    log.compact(3);
    expect([log.firstIndex, log.startIndex, log.startTerm, log.bytes]).toEqual([4, 3, 3, 10]);
    expect([2, 3, 4].map((index) => log.termAt(index))).toEqual([undefined, 3, 3]);
    log.compact(2);
    expect(log.firstIndex).toBe(4);
    log.compact(4);
    expect([log.lastIndex, log.lastTerm, log.bytes]).toEqual([4, 3, 0]);
  });

  test('throws on compaction beyond the applied index', () => {
    const log = new RaftLog(origin, entries(1, 1, 1, 1), 2, 1);
    expect(() => log.compact(2)).toThrow(/invariant/);
  });

  test('returns pages within the byte limit, but with at least one entry', () => {
    const log = new RaftLog(origin, entries(1, 1, 1, 1, 1), 0, 0);
    expect(log.page(1, 4, 1).length).toBe(1);
    expect(log.page(1, 4, 600).length).toBe(2);
    expect(log.page(2, 3, 1e6).map((entry) => entry.index)).toEqual([2, 3]);
    expect(log.page(3, 2, 1e6)).toEqual([]);
  });

  test('sharedPage returns the same array for the same request until the log changes', () => {
    const log = new RaftLog(origin, entries(1, 1, 1, 1), 0, 0);
    const page = log.sharedPage(2, 1e6);
    expect(log.sharedPage(2, 1e6)).toBe(page);
    log.append(entries(4, 1));
    expect(log.sharedPage(2, 1e6).map((entry) => entry.index)).toEqual([2, 3, 4]);
    // The log keeps its length, but has different entries.
    log.append(entries(3, 2, 2));
    expect(log.sharedPage(2, 1e6).map((entry) => entry.term)).toEqual([1, 2, 2]);
  });

  test('throws ERR_CORRUPT for inconsistent initial entries or indexes', () => {
    const corrupt = expect.objectContaining({ code: 'ERR_CORRUPT' });
    expect(() => new RaftLog(origin, entries(2, 1), 0, 0)).toThrow(corrupt);
    expect(() => new RaftLog(origin, [...entries(1, 2), ...entries(2, 1)], 0, 0)).toThrow(corrupt);
    expect(() => new RaftLog(origin, entries(1, 1), 2, 0)).toThrow(corrupt);
    expect(() => new RaftLog(origin, entries(1, 1), 0, 2)).toThrow(corrupt);
    expect(() => new RaftLog({ index: 3, term: 1 }, [], 3, 2)).toThrow(corrupt);
  });

  test('keeps the terms and approximate size of entries that were evicted from memory', () => {
    const log = new RaftLog(origin, entries(1, ...new Array<number>(20_000).fill(1), 3, 3, 5), 20_002, 0);
    log.handed = log.applied = 20_002;
    log.evict(0, 19_000);
    expect([log.lastEvicted, log.firstIndex, log.bytes]).toEqual([19_000, 1, 200_030]);
    log.evict(0, 20_003);
    // The last applied entry stays in memory, whatever its size.
    expect([log.lastEvicted, log.entryAt(20_001), log.entryAt(20_002)?.term]).toEqual([20_001, undefined, 3]);
    expect([1, 20_000, 20_001, 20_003, 20_004].map((index) => log.termAt(index))).toEqual([1, 1, 3, 5, undefined]);
    expect(log.hasChange(20_001, 20_003)).toBe(false);
    expect(() => log.hasChange(20_000, 20_003)).toThrow(/invariant/);
    expect(log.lastPossibleMatch(20_003, 2)).toEqual({ index: 20_000, term: 1 });
    // To about 64 KiB, and never more than was asked for.
    const window = log.windowBefore(20_000, 1e6, 100_000);
    expect(window).toBeGreaterThan(9_990);
    expect(window).toBeLessThan(17_000);
    expect(log.windowBefore(20_000, 50, 100_000)).toBe(19_950);
    expect(log.windowBefore(20_000, 1e6, 1e6)).toBe(0);
    log.compact(15_000);
    expect([log.firstIndex, log.termAt(15_000), log.termAt(14_999)]).toEqual([15_001, 1, undefined]);
    expect(Math.abs(log.bytes - 50_030)).toBeLessThan(66_000);
  });

  test('matches an array model under random appends, truncations, evictions and compactions', () => {
    const step = fc.oneof(
      fc.record({ back: fc.nat(4), count: fc.integer({ min: 1, max: 700 }) }),
      fc.record({ compact: fc.nat(900) }),
      fc.record({ evict: fc.nat(100_000), apply: fc.nat(900) }),
    );
    fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
        const log = new RaftLog(origin, [], 0, 0);
        let model: number[] = [];
        steps.forEach((each, term) => {
          if ('count' in each) {
            const first = Math.max(log.commit, log.lastIndex - each.back) + 1;
            log.append(entries(first, ...new Array<number>(each.count).fill(term)));
            model = [...model.slice(0, first - 1), ...new Array<number>(each.count).fill(term)];
          } else {
            const through = Math.min(log.startIndex + ('compact' in each ? each.compact : each.apply), log.lastIndex);
            log.raiseCommit(through);
            log.handed = Math.max(log.handed, through);
            log.applied = Math.max(log.applied, through);
            log.staged = log.lastIndex + 1;
            if ('compact' in each) log.compact(through);
            else log.evict(each.evict, log.lastIndex);
          }
          expect(log.lastIndex).toBe(model.length);
          const tooMany = log.bytes - (log.lastIndex - log.startIndex) * 10;
          expect(tooMany).toBeGreaterThanOrEqual(0);
          expect(tooMany).toBeLessThan(log.lastEvicted === log.startIndex ? 1 : 66_000);
        });
        expect(terms(log)).toEqual(model.slice(log.startIndex));
      }),
      { numRuns: 50 },
    );
  });

  test('lastPossibleMatch returns the last entry at or below a given index and term', () => {
    const log = new RaftLog(origin, logOf(1, 1, 3, 3, 3, 3, 5, 5), 0, 0);
    expect(log.lastPossibleMatch(8, 4)).toEqual({ index: 6, term: 3 });
    expect(log.lastPossibleMatch(6, 2)).toEqual({ index: 2, term: 1 });
    expect(log.lastPossibleMatch(8, 9)).toEqual({ index: 8, term: 5 });
    expect(log.lastPossibleMatch(2, 0)).toEqual({ index: 0, term: 0 });
    expect(new RaftLog({ index: 4, term: 3 }, [], 4, 4).lastPossibleMatch(4, 1)).toEqual({ index: 3, term: 0 });
  });

  test('isAheadOf compares the last term first, then the length', () => {
    const log = new RaftLog(origin, logOf(1, 2, 2), 0, 0);
    expect(!log.isAheadOf(1, 3)).toBe(true);
    expect(!log.isAheadOf(3, 2)).toBe(true);
    expect(!log.isAheadOf(2, 2)).toBe(false);
    expect(!log.isAheadOf(9, 1)).toBe(false);
  });
});

describe('the durable index', () => {
  const batch = (seq: number, first: number, last: number) => ({
    seq,
    first,
    last,
    term: 1,
    vote: 0,
    mustSync: true,
    snapshot: undefined,
    after: [],
  });

  test('advances to the last entry of each batch whose write finishes', () => {
    const durability = new Durability(0, 0, 0);
    for (const [first, last] of [
      [1, 3],
      [4, 5],
    ] as const) {
      durability.push(batch(durability.nextSeq(), first, last));
    }
    durability.finish(1);
    expect(durability.index).toBe(3);
    expect(durability.finish(1)).toBeUndefined();
    durability.finish(2);
    expect(durability.index).toBe(5);
    expect(() => durability.finish(3)).toThrow(/invariant/);
  });

  test('moves back to the last remaining entry when the log is truncated', () => {
    const durability = new Durability(9, 1, 0);
    durability.truncated(6);
    expect(durability.index).toBe(5);
  });

  test('covers a rewritten entry only when its latest write finishes (ABA)', () => {
    const durability = new Durability(11, 1, 0);
    durability.push(batch(durability.nextSeq(), 12, 12));
    // Term 2 overwrites entry 12, term 3 brings the first form back; all three writes are on their way.
    durability.truncated(12);
    durability.push(batch(durability.nextSeq(), 12, 12));
    durability.truncated(12);
    durability.push(batch(durability.nextSeq(), 12, 12));
    durability.finish(1);
    expect(durability.index).toBe(11);
    durability.finish(2);
    expect(durability.index).toBe(11);
    durability.finish(3);
    expect(durability.index).toBe(12);
  });

  test('is 0 after a snapshot replaces the log, until the snapshot mark is durable', () => {
    const durability = new Durability(9, 1, 0);
    durability.push(batch(durability.nextSeq(), 10, 12));
    durability.replaced();
    durability.push({
      ...batch(durability.nextSeq(), 51, 52),
      snapshot: { index: 50, term: 1, conf: confOf([1]), size: 0 },
    });
    durability.finish(1);
    expect(durability.index).toBe(0);
    durability.finish(2);
    expect(durability.index).toBe(52);
  });
});
