import type { Difference } from './differences.js';

/** The releases that the current build is compared with. Drop an old one together with its rows. */
export const baselines: readonly string[] = ['0.9.0'];

interface Intended {
  /** From the line of the changelog that announces it. */
  readonly changelog: string;
  readonly releases: readonly string[];
  readonly cell: RegExp;
  readonly what: RegExp;
  /** The new fact, or the limit of the new cost. */
  readonly now: string | RegExp | number;
}

export function explains({ cell, what, now }: Intended, difference: Difference): boolean {
  if (!cell.test(difference.cell) || !what.test(difference.what)) return false;
  if (typeof difference.now === 'number') return typeof now === 'number' && difference.now <= now;
  return now instanceof RegExp ? now.test(difference.now) : difference.now === now;
}

type Row = [Intended['releases'], Intended['cell'], Intended['what'], Intended['now']];

const updatesInAnOutage = /^(update: .*|createBarriers: a barrier and a latch) \/ .*(in an outage|without a quorum)/;

/**
 * The rows by a part of their line in the changelog. For example:
 *
 *     'A lock is released in one write': [[['0.9.0'], /^createLocks: mutexes/, /^close: writes$/, 1]],
 */
const table: Readonly<Record<string, readonly Row[]>> = {
  'A cron run whose function has read `run.signal`': [
    [['0.9.0'], /^createCron: a long run/, /^keys (left|at the hook)$/, /^~recipes\/cron\/a\/state; ~recipes\/cron\/b/],
    [['0.9.0'], /^createCron: a long run/, /^older hook of [ab]$/, '[]'],
  ],
  // The jobs before this step start later, and the first reads of one fall into it.
  'costs `schedule()` one more read': [[['0.9.0'], /^createCron: options/, /^step 1, .*: reads$/, 3]],
  'A topic with `retention` options has up to two more keys': [
    [['0.9.0'], /^createTopics/, /^keys left$/, /short\/retention\/count \(expires\)/],
  ],
  "`update` keeps the key's TTL or lease": [[['0.9.0'], /^kv: expiry \/ tour$/, /^step 3, kv\.update/, '60']],
  // Half of `closeTimeoutMs` is 2.5 s. A latch counts down with `update`, and background writes go on meanwhile.
  '`close` waits for a pending `update` or `expire`': [
    [['0.9.0'], updatesInAnOutage, /^close: ms$/, 2_505],
    [['0.9.0'], updatesInAnOutage, /^(callers|whole cell): ms$/, 3_350],
    [['0.9.0'], /^createBarriers: a barrier and a latch \/ recipes close in an outage/, /^(callers|close): writes$/, 3],
  ],
  'A logout leaves a key below the sessions': [
    [
      ['0.9.0'],
      /^CoterieStore \/ tour$/,
      /^(keys left|step 12, store\('clear'\).*)$/,
      /sessions\/.default.*sessions\/.s\b/,
    ],
  ],
};

export const intended: readonly Intended[] = Object.entries(table).flatMap(([changelog, rows]) =>
  rows.map(([releases, cell, what, now]) => ({ changelog, releases, cell, what, now })),
);
