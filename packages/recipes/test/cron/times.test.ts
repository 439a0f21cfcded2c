import { describe, expect, it } from 'vitest';
import { timesOf } from '../../src/cron/times.js';

const hourMs = 3_600_000;
/** 02:00 becomes 03:00 at 01:00 UTC. */
const spring = Date.UTC(2026, 2, 28, 23);
/** 03:00 becomes 02:00 at 01:00 UTC. */
const autumn = Date.UTC(2026, 9, 24, 23);

describe('the times of a job in Berlin, in UTC, when daylight saving time changes', () => {
  it.each([
    ['30 2 * * *', ['01:00'], ['00:30']],
    ['30 2,14 * * *', ['01:00'], ['00:30']],
    ['0 30 2,14 * * *', ['01:00'], ['00:30']],
    ['30 1-3 * * *', ['00:30', '01:00', '01:30'], ['23:30', '00:30', '02:30']],
    ['0 2,3 * * *', ['01:00'], ['00:00', '02:00']],
    ['15,45 2 * * *', ['01:00'], ['00:15', '00:45']],
    ['30 2-22/4 * * *', ['01:00'], ['00:30']],
    ['30 * * * *', ['23:30', '00:30', '01:30', '02:30'], ['23:30', '00:30', '01:30', '02:30']],
  ])('%s', async (expression, inSpring, inAutumn) => {
    const times = await timesOf(expression, 'Europe/Berlin');
    for (const [fromMs, expected] of [
      [spring, inSpring],
      [autumn, inAutumn],
    ] as const) {
      const untilMs = fromMs + 4 * hourMs;
      const due: number[] = [];
      for (let at = times.next(fromMs)!; at < untilMs; at = times.next(at)!) due.push(at);
      expect(due.map((at) => new Date(at).toISOString().slice(11, 16))).toEqual(expected);
      // Runs are started by `latest`, so it has to agree with `next` at every moment.
      for (let nowMs = fromMs; nowMs < untilMs; nowMs += hourMs / 4) {
        const latest = times.latest(4, nowMs).filter((at) => at > fromMs);
        expect(latest.reverse()).toEqual(due.filter((at) => at <= nowMs));
      }
    }
  });
});
