import { describe, expect, it } from 'vitest';
import { checkExactlyOnce } from '../src/queue/queue-cases.js';
import { queueVerdicts, type QueueRow } from '../src/queue/queue-report.js';

function missed({ drain = 300, large = 700, rssMiB = 640, heapMiB = 256 }): string[] {
  const row = (name: string, system: string, opsPerSec: number): QueueRow => ({
    case: name,
    system,
    what: '',
    jobs: 1,
    opsPerSec,
    usPerOp: 1e6 / opsPerSec,
  });
  const memory = [
    { rssBefore: 0, rss: 0, heap: 0 },
    { rssBefore: 0, rss: rssMiB * 2 ** 20, heap: heapMiB * 2 ** 20 },
  ];
  const verdicts = queueVerdicts([
    row('drain-64', 'coterie', drain),
    row('drain-64', 'bullmq', 1_000),
    row('backlog-small', 'coterie', 1_000),
    { ...row('backlog-large', 'coterie', large), memory },
  ]);
  return verdicts.filter((verdict) => verdict.missed).map(({ line }) => line);
}

describe('the checks of the queue suite', () => {
  it('accepts figures at their limits', () => {
    expect(missed({})).toEqual([]);
  });

  it.each([
    [{ drain: 290 }, 'drain-64, coterie / bullmq (required: at least 0.3): 0.29 MISSED'],
    [{ large: 690 }, 'backlog-large / backlog-small (required: at least 0.7): 0.69 MISSED'],
    [{ rssMiB: 641 }, 'backlog-large, peak RSS in MiB (required: at most 640): 641 MISSED'],
    [{ heapMiB: 257 }, 'backlog-large, peak heap in MiB (required: at most 256): 257 MISSED'],
  ])('reports %j', (figures, line) => {
    expect(missed(figures)).toEqual([line]);
  });

  it('says which requirements were not measured', () => {
    expect(queueVerdicts([]).map(({ line }) => line.split(': ').at(-1))).toEqual(Array(4).fill('not measured'));
  });

  it('finds a repeated job that hides a missing one', () => {
    expect(() => checkExactlyOnce([2, 0, 1], 3)).not.toThrow();
    expect(() => checkExactlyOnce([0, 1, 1], 3)).toThrow('1 did not run, and there were 1 extra runs');
  });
});
