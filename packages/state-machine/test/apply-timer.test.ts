import { loggerFor } from '@coterie/kv';
import { expect, test, vi } from 'vitest';
import { ApplyTimer } from '../src/apply-timer.js';

test.each([
  { commands: 24, warnings: 0 },
  { commands: 25, warnings: 1 },
  { commands: 128, warnings: 1 },
])('entries of $commands commands of 20 ms cause $warnings warnings', ({ commands, warnings }) => {
  let nowMs = 0;
  const warn = vi.fn();
  const timer = new ApplyTimer({ now: () => nowMs }, { ...loggerFor(false), warn }, 1_000);
  for (let index = 1; index <= 3; index++) {
    const entry = { index, commands: Array<Uint8Array>(commands) };
    for (let n = 0; n < commands; n++) timer.run(entry, () => (nowMs += 20));
    // A snapshot or a pause between entries does not count.
    nowMs += 5_000;
  }
  expect(warn).toHaveBeenCalledTimes(warnings);
});
