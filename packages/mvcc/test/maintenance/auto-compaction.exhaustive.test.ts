import { expect, test } from 'vitest';
import { RevisionTimes } from '../../src/apply/state/revision-times.js';
import { compactionDue } from '../../src/maintenance/auto-compaction.js';

/** Simulates ten revisions and one check per second. @returns the second and the revision of each compaction */
function live(seconds: number, limits: { readonly revisions: number; readonly ms: number }): [number, number][] {
  const times = new RevisionTimes();
  const compactions: [number, number][] = [];
  let compactRevision = 0;
  for (let second = 1; second <= seconds; second++) {
    const revision = 10 * second;
    times.note(1_000 * second, revision);
    const history = { revision, compactRevision, revisionAt: (ms: number) => times.at(ms) };
    const target = compactionDue({ ...limits, bytes: 1 << 30 }, history, 1_000 * second, 0);
    if (target === undefined) continue;
    times.compacted(target);
    expect(target).toBeGreaterThan(compactRevision);
    compactions.push([second, (compactRevision = target)]);
  }
  return compactions;
}

test.each([2_000, 60_000, 599_000, 601_000, 3_600_000, 86_400_000])(
  'with a retention of %d ms, older history is compacted and newer history is kept',
  (ms) => {
    const kept = ms / 1_000;
    const seconds = 2 * kept + 100;
    const compactions = live(seconds, { revisions: 10, ms });
    for (const [second, revision] of compactions) expect(revision).toBeLessThanOrEqual(10 * (second - kept));
    // Compaction lags a little, because time marks and compactions both come at intervals.
    const last = compactions.at(-1)?.[1] ?? 0;
    expect(10 * (seconds - kept) - last).toBeLessThanOrEqual(20 + kept / 2);
  },
);

test('the configured number of revisions is kept, however old they are', () => {
  const compactions = live(1_000, { revisions: 2_000, ms: 1_000 });
  expect(compactions.length).toBeGreaterThan(10);
  for (const [second, revision] of compactions) expect(revision).toBeLessThanOrEqual(10 * second - 2_000);
});
