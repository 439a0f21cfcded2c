import type { Change, Record } from '../record.js';

type Report = (fault: string) => void;

/** All changes of the run, by revision, as the watches of all members have shown them. */
export type Changes = ReadonlyMap<number, readonly Change[]>;

function* inOrder(logs: readonly Iterable<Record>[]): Iterable<Record> {
  for (const log of logs) yield* log;
}

/**
 * Puts together what was watched. Each member watches from its first start to the end, over all of its processes, so
 * each has to have seen the same: every change, once, in the order of the revisions.
 *
 * @param members the records of the processes of each
 * @param former the members that left, and so missed the changes after the last one they saw
 */
export function changesOf(
  members: ReadonlyMap<string, readonly Iterable<Record>[]>,
  report: Report,
  former: readonly string[] = [],
): Changes {
  const changes = new Map<number, readonly Change[]>();
  const seenBy = new Map<string, { from: number; readonly revisions: number[] }>();
  for (const [name, logs] of members) {
    const seen = { from: Infinity, revisions: [] as number[] };
    seenBy.set(name, seen);
    let last = 0;
    for (const record of inOrder(logs)) {
      if (record.t === 'watch') seen.from = Math.min(seen.from, record.from);
      if (record.t !== 'seen') continue;
      const { revision, events } = record;
      if (revision <= last) report(`watch of ${name}: revision ${revision} after ${last}`);
      last = revision;
      seen.revisions.push(revision);
      const known = changes.get(revision);
      if (known === undefined) changes.set(revision, events);
      else if (JSON.stringify(known) !== JSON.stringify(events)) report(`watches differ at revision ${revision}`);
    }
  }
  const all = [...changes.keys()].sort((a, b) => a - b);
  for (const [name, { from, revisions }] of seenBy) {
    const had = new Set(revisions);
    const to = former.includes(name) ? (revisions.at(-1) ?? 0) : Infinity;
    const missing = all.filter((revision) => revision >= from && revision <= to && !had.has(revision));
    if (missing.length > 0) report(`watch of ${name}: ${missing.length} changes never came, first ${missing[0]}`);
  }
  return new Map(all.map((revision) => [revision, changes.get(revision)!]));
}
