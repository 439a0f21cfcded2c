import { describe, expect, it } from 'vitest';
import { advice, fails, judge, type CaseRecord, type Values } from '../src/costs/verdict.js';

const values: Values = { commits: 2, reads: 0, promises: 50, heapBytes: 10_000 };
const record: CaseRecord = { ...values, tolerancePercent: { promises: 2, heapBytes: 5 } };

function findings(...attempts: Partial<Values>[]) {
  const whole = attempts.map((attempt) => ({ ...values, ...attempt }));
  return judge(record, whole).filter(({ verdict }) => verdict !== 'ok');
}

describe('the verdict on a case of the costs suite', () => {
  it.each([{}, { promises: 51 }, { heapBytes: 10_500 }, { heapBytes: 9_500 }])('accepts %j', (attempt) => {
    expect(findings(attempt)).toEqual([]);
  });

  it.each([
    [{ heapBytes: 10_501 }, 'higher', true],
    [{ promises: 52 }, 'higher', true],
    [{ commits: 2.05 }, 'higher', true],
    [{ reads: 1 }, 'higher', true],
    [{ heapBytes: 9_499 }, 'lower', false],
    [{ heapBytes: 7_499 }, 'stale', true],
    [{ commits: 1 }, 'stale', true],
  ])('calls %j %s', (attempt, verdict, failed) => {
    expect(findings(attempt).map((cell) => [cell.verdict, fails(cell)])).toEqual([[verdict, failed]]);
  });

  it('reports only what every attempt shows', () => {
    expect(findings({ heapBytes: 12_000 }, { promises: 60 })).toEqual([]);
    expect(findings({ heapBytes: 12_000 }, { heapBytes: 11_000 })).toMatchObject([{ measured: 11_000 }]);
  });

  it('asks for a line in the changelog only for a rise', () => {
    expect(advice('put', findings({ reads: 1 })[0]!)).toMatch(/CHANGELOG\.md.*--record --cases put$/);
    expect(advice('put', findings({ commits: 1 })[0]!)).toMatch(/Lower the record(?!.*CHANGELOG)/);
  });
});
