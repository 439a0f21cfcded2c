import { describe, expect, it } from 'vitest';
import { openPeer } from '../src/index.js';
import { keptHistory } from '../src/options/peer-limits.js';

const solo = { name: 'a', dataDir: ':memory:', cluster: { id: 'test', solo: true } } as const;

describe('autoCompact', () => {
  it('set to false lifts every history limit', () => {
    const limits = { revisions: 1, ms: 2, bytes: 3 };
    expect(keptHistory(solo, limits)).toEqual(limits);
    expect(Object.values(keptHistory({ ...solo, autoCompact: false }, limits))).toEqual([Infinity, Infinity, Infinity]);
  });

  it('makes openPeer fail if it is false beside a history limit, or is not a boolean', async () => {
    const limited = openPeer({ ...solo, autoCompact: false, limits: { historyMs: 1 } });
    await expect(limited).rejects.toMatchObject({ argument: 'limits.historyMs' });
    await expect(openPeer({ ...solo, autoCompact: 'false' as never })).rejects.toMatchObject({
      argument: 'autoCompact',
    });
  });
});
