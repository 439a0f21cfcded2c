import { describe, expect, it } from 'vitest';
import { printFigures, statesSince } from '../src/footprint/figures.js';

describe('the figures of a footprint', () => {
  it('are printed in one table without empty columns, with their notes below', () => {
    const idle = { case: 'idle', system: 'coterie', rssMiB: 80.4 };
    const restart = { case: 'restart', system: 'coterie', ms: 1_234.5, note: 'under load' };
    expect(printFigures([idle, restart]).split('\n')).toEqual([
      'case      system  MiB     ms',
      'idle     coterie   80',
      'restart  coterie       1,235',
      'restart, coterie: under load',
    ]);
  });

  it("describe a member's state at a given time, and its later changes", () => {
    const changes = [
      { state: 'starting', atMs: 10 },
      { state: 'no-quorum', atMs: 20 },
      { state: 'ready', atMs: 130 },
    ] as const;
    expect(statesSince(changes, 30)).toBe('no-quorum, ready after 100 ms');
    expect(statesSince(changes, 0)).toBe('starting after 10 ms, no-quorum after 20 ms, ready after 130 ms');
  });
});
