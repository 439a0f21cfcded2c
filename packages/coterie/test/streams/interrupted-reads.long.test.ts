import { describe, test } from 'vitest';
import { cellsOf, handles, interruptions, timings } from './cells.js';
import { everyStep, interruptReads } from './interrupt-reads.js';

describe.each(handles)('%s', (handle) => {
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
});
