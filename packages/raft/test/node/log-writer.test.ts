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
  ['allows time for earlier batches that were still pending', [250, 250, 'durable'], 3_000],
  ['allows no time for earlier batches that were already durable', [250, 'durable', 250], 2_000],
  ['is never before that of the previous batch', [500, 'durable', 1], 3_000],
  ['is at most 4 × stalledMs after the append, even for a very large batch', [2_000], 4_000],
  ['restarts when the previous batch becomes durable', [0, 250, 'wait', 'durable'], 2_900],
  ['allows time to preallocate as much space as the previous sync used', [250, 0, 'wait', 'durable'], 2_900],
  ['allows time for later batches that share its sync', [0, 0, 250, 'durable'], 2_000],
  ['is not extended by a batch that is appended while the disk makes no progress', [0, 0, 'durable', 2_000], 1_000],
  [
    'stays within 4 × stalledMs of a small append, even if earlier batches complete',
    [0, 0, 2_000, 'wait', 'durable'],
    4_000,
  ],
] as const)('the log writer reports a stalled disk only after a write’s deadline, which %s', (_, steps, deadlineMs) => {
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
