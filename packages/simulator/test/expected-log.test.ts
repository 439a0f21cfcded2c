import type { AppendBatch } from '@coterie/raft';
import { describe, expect, it } from 'vitest';
import { ExpectedLog } from '../src/checks/expected-log.js';

const conf = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };

function batch(seq: number, from: number, to: number, snapshot?: number): AppendBatch {
  const entries = Array.from({ length: to - from + 1 }, (_, i) => {
    return { index: from + i, term: 1, kind: 'normal', data: new Uint8Array() } as const;
  });
  const meta = snapshot === undefined ? {} : { snapshot: { index: snapshot, term: 1, size: 1, conf } };
  return { seq, entries, mustSync: true, ...meta };
}

describe('the expected durable log of a simulated disk', () => {
  it('keeps synced entries while the marker of a snapshot that covers them is not durable yet', () => {
    const expectedLog = new ExpectedLog('a');
    expectedLog.durable(expectedLog.stage(batch(1, 1, 9)));
    const late = expectedLog.stage(batch(2, 10, 12));
    expectedLog.stage(batch(3, 32, 31, 31));
    expect(expectedLog.stableIndex).toBe(9);
    expectedLog.durable(late);
    expect(expectedLog.stableIndex).toBe(12);
  });

  it('drops the entries after a snapshot that replaces the log', () => {
    const expectedLog = new ExpectedLog('a');
    expectedLog.durable(expectedLog.stage(batch(1, 1, 9)));
    expectedLog.stage(batch(2, 6, 5, 5));
    expect(expectedLog.stableIndex).toBe(5);
  });

  it('shrinks after a disk rollback, but remembers what was synced, which a leader may have counted', () => {
    const expectedLog = new ExpectedLog('a');
    expectedLog.durable(expectedLog.stage(batch(1, 1, 9)));
    expectedLog.stage(batch(2, 10, 12));
    expectedLog.rolledBack = true;
    const hardState = { term: 1, vote: 0, commit: 0 };
    expectedLog.load({ start: { index: 0, term: 0 }, hardState, entries: batch(1, 1, 4).entries });
    expect(expectedLog.stableIndex).toBe(4);
    expect([expectedLog.hasSynced(9, 1), expectedLog.hasSynced(9, 2), expectedLog.hasSynced(10, 1)]).toEqual([
      true,
      false,
      false,
    ]);
  });
});
