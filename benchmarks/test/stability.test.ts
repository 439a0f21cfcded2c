import { describe, expect, it } from 'vitest';
import { comparedWith, isStable, verdictOf, type Round } from '../src/method/stability.js';

/** The calls of each system in turns of one second. */
const roundOf = (calls: Record<string, readonly number[]>, shortfalls: Record<string, string> = {}): Round =>
  new Map(
    Object.entries(calls).map(([name, counts]) => [
      name,
      { turns: counts.map((operations) => ({ operations, ms: 1_000 })), shortfall: shortfalls[name] },
    ]),
  );
const steady = (calls: number, length = 6): number[] => Array.from({ length }, () => calls);
const swinging = (length: number): number[] => Array.from({ length }, (_, i) => (i % 2 === 0 ? 80 : 120));

describe('the stability rule', () => {
  it('ignores noise that affects both systems of a pair', () => {
    const round = roundOf({ coterie: [200, 60, 400, 120], 'etcd-go': [100, 30, 200, 60] });
    expect(isStable(round)).toBe(true);
    expect(verdictOf([round], 'coterie')).toEqual({
      opsPerSec: 195,
      turns: 4,
      ratios: [{ against: 'etcd-go', value: 2, marginPercent: 0 }],
    });
    expect(verdictOf([round], 'etcd-go')).toEqual({ opsPerSec: 97.5, turns: 4 });
  });

  it("has the margin of Student's interval, which more turns reduce", () => {
    const roundWith = (length: number): Round => roundOf({ coterie: swinging(length), redis: steady(100, length) });
    // The standard error of six turns is 8.9 %, and t is 2.57: 23 % on a logarithmic scale.
    expect(verdictOf([roundWith(6)], 'coterie')).toMatchObject({
      unresolved: true,
      ratios: [{ marginPercent: expect.closeTo(25.8, 0) as number, unresolved: true }],
    });
    expect([6, 16, 24].map((length) => isStable(roundWith(length)))).toEqual([false, false, true]);
  });

  it('counts a slow turn, which a median would hide', () => {
    const round = roundOf({ coterie: [100, 100, 100, 10, 100], redis: steady(100, 5) });
    expect(verdictOf([round], 'coterie')).toMatchObject({ opsPerSec: 82, unresolved: true });
  });

  it.each([
    ['three turns', { coterie: steady(100, 3), redis: steady(100, 3) }],
    ['a system without calls', { coterie: steady(0), redis: steady(100) }],
    ['a baseline without calls', { coterie: steady(100), redis: steady(0) }],
  ])('has no margin for %s', (_, calls) => {
    const [ratio] = verdictOf([roundOf(calls)], 'coterie').ratios!;
    expect(ratio).toEqual({ against: 'redis', value: ratio!.value, unresolved: true });
    expect([Number.isFinite(ratio!.value), isStable(roundOf(calls))]).toEqual([true, false]);
  });

  it('leaves a ratio unresolved if stable rounds disagree', () => {
    const roundsAt = (...rates: number[]): Round[] =>
      rates.map((rate) => roundOf({ coterie: steady(rate, 16), redis: steady(100, 16) }));
    expect(verdictOf(roundsAt(100, 115), 'coterie').unresolved).toBeUndefined();
    expect(verdictOf(roundsAt(100, 130), 'coterie').unresolved).toBe(true);
  });

  it('leaves unresolved only the ratios of a system with a shortfall', () => {
    const round = roundOf({ coterie: steady(100), other: steady(100), redis: steady(100) }, { redis: 'still cold' });
    expect(verdictOf([round], 'coterie').ratios!.map(({ unresolved }) => unresolved)).toEqual([true, undefined]);
    expect(verdictOf([round], 'redis').note).toBe('still cold');
  });

  it('judges the rate of a system that runs alone', () => {
    expect(verdictOf([roundOf({ urls: steady(100) })], 'urls')).toEqual({ opsPerSec: 100, turns: 6, marginPercent: 0 });
    expect(isStable(roundOf({ urls: swinging(6) }))).toBe(false);
  });

  it('compares the shop with synced Redis first, and no Redis with another', () => {
    const usual = ['redis-always', 'redis', 'coterie'];
    const present = [...usual, ...usual.map((name) => `${name}-recommended`)];
    expect(present.map((name) => comparedWith(name, present).join())).toEqual([
      ...['', '', 'redis-always,redis'],
      ...['', '', 'redis-always-recommended,redis-recommended'],
    ]);
  });

  it('compares setups of the same size', () => {
    const present = ['coterie', 'other', 'redis', 'coterie-solo', 'other-solo', 'redis-solo'];
    expect(present.map((name) => comparedWith(name, present).join())).toEqual([
      ...['redis,other', 'redis', ''],
      ...['redis-solo,other-solo', 'redis-solo', ''],
    ]);
  });
});
