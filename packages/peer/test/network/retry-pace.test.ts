import { expect, test } from 'vitest';
import { RetryPace } from '../../src/network/retry-pace.js';

/** The waits after attempts that each take `tookMs`. */
function waits(pace: RetryPace, count: number, tookMs = 0): number[] {
  return Array.from({ length: count }, () => {
    pace.failed(-tookMs, 0);
    let waitMs = 0;
    while (!pace.isDue(waitMs)) waitMs++;
    return waitMs;
  });
}

test('the first two retries are immediate, and later ones wait one to two seconds until a reset', () => {
  const pace = new RetryPace('a');
  const found = waits(pace, 20);
  expect(found.slice(0, 2)).toEqual([0, 0]);
  expect(found.slice(5).filter((waitMs) => waitMs < 1000 || waitMs > 2000)).toEqual([]);
  pace.reset();
  expect(waits(pace, 1)).toEqual([0]);
});

test('a slow attempt is followed by a wait of the same length', () => {
  expect(waits(new RetryPace('a'), 2, 3000)).toEqual([3000, 3000]);
});

test('peers with different names have different retry delays', () => {
  expect(waits(new RetryPace('a'), 8)).not.toEqual(waits(new RetryPace('b'), 8));
});
