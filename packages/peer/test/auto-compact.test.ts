import { describe, expect, it } from 'vitest';
import { compactionDue, defaultHistoryLimits } from '../../mvcc/src/maintenance/auto-compaction.js';
import { openPeer, type PeerOptions } from '../src/index.js';
import { keptHistory } from '../src/options/auto-compact.js';

const solo = { name: 'a', cluster: { id: 'test', solo: true } } as const;

describe('autoCompact', () => {
  it('keeps history of any age and length when it is false', () => {
    const old = { revision: 1e9, compactRevision: 0, revisionAt: () => 1e9 };
    const due = (more: Partial<PeerOptions>) =>
      compactionDue(keptHistory({ ...solo, ...more }, defaultHistoryLimits), old, 1e12, 0);
    expect(due({})).toBeGreaterThan(0);
    expect(due({ autoCompact: false })).toBeUndefined();
  });

  it('refuses a history limit that would be ignored, and a value that is not a boolean', async () => {
    const limited = openPeer({ ...solo, autoCompact: false, limits: { historyMs: 1 } });
    await expect(limited).rejects.toMatchObject({ argument: 'limits.historyMs' });
    await expect(openPeer({ ...solo, autoCompact: 'false' as never })).rejects.toMatchObject({
      argument: 'autoCompact',
    });
  });
});
