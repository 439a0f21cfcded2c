import { test } from 'vitest';
import { cellsOf, interruptions, timings, type Handle } from './cells.js';
import { everyStep, interruptReads } from './interrupt-reads.js';

/** Each handle has its own test file, so that no shard of the long tests gets the whole cross. */
export function testAllCells(handle: Handle): void {
  for (const interruption of interruptions) {
    const cells = cellsOf(handle, interruption);
    // A stopping member answers only a few more requests, so the reads must not compete for them.
    const groups = interruption === 'takeover' ? cells.map((cell) => [cell]) : [cells];
    for (const group of groups.filter(({ length }) => length > 0)) {
      const what = group.length === 1 ? group[0]!.read : 'each read';
      test.each(timings)(
        `${interruption} at every page boundary (%s): ${what} is complete or fails`,
        (timing) => interruptReads(group, everyStep(timing)),
        180_000,
      );
    }
  }
}
