import { expect, it } from 'vitest';
import type { AppendBatch, Entry } from '../../src/index.js';
import { LogWriter } from '../../src/node/log-writer.js';

const entry: Entry = { term: 2, index: 8, kind: 'normal', data: new Uint8Array(1) };
const committed: AppendBatch = { seq: 1, entries: [], mustSync: false, hardState: { term: 2, vote: 1, commit: 7 } };

it('the log writer reports a stall for overdue entries, but not for a write of only the commit index', () => {
  let now = 0;
  const writer = new LogWriter(
    { durableIndex: 0 } as never,
    { append: () => undefined } as never,
    { now: () => now } as never,
    () => undefined,
    1_000,
  );
  writer.append(committed, () => undefined);
  now = 5_000;
  expect(writer.stalled).toBe(false);
  writer.append({ seq: 2, entries: [entry], mustSync: true }, () => undefined);
  now = 6_000;
  expect(writer.stalled).toBe(false);
  now = 6_001;
  expect(writer.stalled).toBe(true);
  writer.durable();
  writer.durable();
  expect(writer.stalled).toBe(false);
});

// A number appends a batch of so many KB, and `wait` lets 900 ms pass.
it.each([
  ['grows with the size of a batch', [250], 2_000],
  ['includes the batches before it', [250, 250, 'durable'], 3_000],
  ['excludes those that are durable', [250, 'durable', 250], 2_000],
  ['is never before that of the previous batch', [500, 'durable', 1], 3_000],
  ['has a limit', [2_000], 4_000],
  ['counts from the last durable batch', [0, 250, 'wait', 'durable'], 2_900],
  ['allows for the space that the last group took', [250, 0, 'wait', 'durable'], 2_900],
  ['includes the later batches of its group', [0, 0, 250, 'durable'], 2_000],
  ['excludes what arrives during a stall', [0, 0, 'durable', 2_000], 1_000],
  ['has a limit although the disk advances', [0, 0, 2_000, 'wait', 'durable'], 4_000],
] as const)('the log writer reports a stall only after a write’s deadline, which %s', (_, steps, deadlineMs) => {
  let now = 0;
  const ignore = (): void => undefined;
  const clock = { now: () => now } as never;
  const writer = new LogWriter({ durableIndex: 0 } as never, { append: ignore } as never, clock, ignore, 1_000);
  for (const [seq, step] of steps.entries()) {
    if (step === 'durable') writer.durable();
    else if (step === 'wait') now += 900;
    else writer.append({ seq, entries: [{ ...entry, data: new Uint8Array(step * 1_000) }], mustSync: true }, ignore);
  }
  now = deadlineMs;
  expect(writer.stalled).toBe(false);
  now++;
  expect(writer.stalled).toBe(true);
});
