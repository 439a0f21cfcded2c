import type { Cells } from './builds.js';

/** One fact that has changed in one cell, or one cost that has grown too much. */
export interface Difference {
  readonly cell: string;
  readonly what: string;
  readonly was: string | number;
  readonly now: string | number;
}

/** A cost may double, and then grow by this much: two round trips, or the renewals of two sessions. */
const slack = (cost: string) => (cost.endsWith(': ms') ? 16 : 2);

/** Joins a fact's entries, with a count for those that repeat. */
function textOf(entries: readonly string[] = ['nothing']): string {
  const starts = [...entries.keys()].filter((at) => entries[at] !== entries[at - 1]);
  const counted = starts.map((at, run) => `${entries[at]} ×${(starts[run + 1] ?? entries.length) - at}`);
  return counted.map((text) => text.replace(/ ×1$/, '')).join('; ');
}

/** Compares the cells that both builds have run. */
export function differences(released: Cells, subject: Cells): Difference[] {
  return Object.entries(released).flatMap(([cell, old]) => {
    const { facts, costs } = subject[cell] ?? old;
    const changed = Object.keys({ ...old.facts, ...facts })
      .map((what) => ({ cell, what, was: textOf(old.facts[what]), now: textOf(facts[what]) }))
      .filter(({ was, now }) => was !== now);
    const grown = Object.entries(old.costs)
      .map(([what, was]) => ({ cell, what, was, now: costs[what] ?? 0 }))
      .filter(({ what, was, now }) => now > 2 * was + slack(what));
    return [...changed, ...grown];
  });
}

/** Long texts are cut to the place where they begin to differ. */
export function describeDifference({ cell, what, was, now }: Difference): string {
  const [old, current] = [String(was), String(now)];
  let same = 0;
  while (same < old.length && old[same] === current[same]) same++;
  const from = Math.max(0, same - 100);
  const cut = (text: string) => `${from > 0 ? '…' : ''}${text.slice(from, from + 300)}`;
  return `${cell}: ${what}\n  was ${cut(old)}\n  now ${cut(current)}`;
}
