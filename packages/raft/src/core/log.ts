import { CoterieError, invariant } from '@coterie/errors';
import { LogOnDisk, type LogFront } from './log-on-disk.js';
import type { Entry, Index, Term } from './messages.js';

/**
 * The cost of an entry besides its data, in bytes: its memory, and the receiver's CPU time. It dominates small entries.
 */
const entryOverheadBytes = 256;

/** Freed leading slots are removed from the array once there are this many and they are the majority. */
const trimSlotsMin = 1024;

const none: readonly Entry[] = Object.freeze([]);

/** A position where two logs may match: an index and its term (0 if unknown). */
export interface LogPoint {
  readonly index: Index;
  readonly term: Term;
}

function corrupt(message: string): never {
  throw new CoterieError('ERR_CORRUPT', { message });
}

/**
 * The log after `start`, and the progress of its entries.
 *
 * ```
 *   start   disk.last < applied <= handed <= commit   last
 *     |         |          |          |        |        |
 *     +---------+----------+----------+--------+--------+
 *      only on disk                  staged: first entry not yet submitted to the storage
 * ```
 *
 * `applied`: in the state machine. `handed`: delivered to be applied. Commit and storage are independent of each
 * other: a quorum without us may commit what our own disk does not hold yet (thesis §10.2.1).
 *
 * Entries that are only on disk are still part of the log: their terms are known, and they are read back on demand.
 */
export class RaftLog {
  startIndex: Index;
  startTerm: Term;
  commit: Index;
  handed: Index;
  applied: Index;
  staged: Index;
  /** The prefix that was evicted from memory. Its `last` is 0 while the whole log is in memory. */
  readonly disk = new LogOnDisk();
  /** Bytes of entries that are delivered but not applied, including their overhead. */
  unapplied = 0;
  /** Bytes of data in memory. */
  private memoryBytes = 0;

  // Entry i is in slot head + i - lastEvicted - 1. Slots before `head` are cleared immediately and removed in batches,
  // so that the cost of compaction depends on what it drops, not on the length of the log.
  private slots: (Entry | undefined)[] = [];
  private head = 0;

  // Followers that keep up are sent the same entries, so they share one array, which a transport can detect by
  // identity.
  private sharedFrom: Index = 0;
  private sharedLast: Index = 0;
  private sharedMax = 0;
  private shared: readonly Entry[] = none;

  /** @param front the part between `start` and `entries` that stayed on disk */
  constructor(start: LogPoint, entries: readonly Entry[], commit: Index, applied: Index, front?: LogFront) {
    this.startIndex = start.index;
    this.startTerm = start.term;
    if (front !== undefined && front.last > start.index) this.disk.load(front);
    let term = this.termAt(this.lastEvicted)!;
    for (const entry of entries) {
      const expected = this.lastIndex + 1;
      if (entry.index !== expected) corrupt(`the log holds entry ${entry.index} where ${expected} belongs`);
      if (entry.term < term) corrupt(`the term falls from ${term} to ${entry.term} at entry ${entry.index}`);
      term = entry.term;
      this.slots.push(entry);
      this.memoryBytes += entry.data.length;
    }
    if (applied < this.lastEvicted)
      corrupt(`the log starts behind ${this.lastEvicted}, the state machine ends at ${applied}`);
    if (applied > this.lastIndex) corrupt(`the state machine is at ${applied}, the log ends at ${this.lastIndex}`);
    if (commit > this.lastIndex) corrupt(`entry ${commit} is committed, the log ends at ${this.lastIndex}`);
    // The commit index alone is never synced, so the state machine may be ahead of it (etcd's MustSync rule).
    this.commit = Math.max(commit, applied);
    this.applied = applied;
    this.handed = applied;
    this.staged = this.lastIndex + 1;
  }

  get firstIndex(): Index {
    return this.startIndex + 1;
  }

  /** The last entry before those in memory. */
  get lastEvicted(): Index {
    return Math.max(this.startIndex, this.disk.last);
  }

  get lastIndex(): Index {
    return this.lastEvicted + this.slots.length - this.head;
  }

  /** The log's data size, for limits and metrics. Approximate for entries that are only on disk. */
  get bytes(): number {
    return this.memoryBytes + this.disk.bytesAfter(this.startIndex);
  }

  /** The data size of the log's entries after `from` up to `through`. Approximate for entries that are only on disk. */
  bytesBetween(from: Index, through: Index): number {
    const after = Math.max(from, this.startIndex);
    if (through <= after) return 0;
    let bytes = this.disk.bytesAfter(after) - this.disk.bytesAfter(through);
    const last = Math.min(through, this.lastIndex);
    for (let at = Math.max(after, this.lastEvicted) + 1; at <= last; at++) bytes += this.entryAt(at)!.data.length;
    return bytes;
  }

  get lastTerm(): Term {
    return this.slots.length === this.head ? this.startTerm : (this.slots[this.slots.length - 1] as Entry).term;
  }

  /**
   * The term at `index`; undefined where it is compacted or beyond the end. Unknown is never 0 (etcd commit 76f1249).
   */
  termAt(index: Index): Term | undefined {
    if (index === this.startIndex) return this.startTerm;
    if (index > this.startIndex && index <= this.disk.last) return this.disk.termAt(index);
    return this.entryAt(index)?.term;
  }

  /** An entry in memory, which includes all unapplied ones. Use {@link termAt} to test whether an entry exists. */
  entryAt(index: Index): Entry | undefined {
    return index <= this.lastEvicted ? undefined : this.slots[this.head + index - this.lastEvicted - 1];
  }

  /** Whether there is a membership change after `from` up to `through`. The range must be in memory. */
  hasChange(from: Index, through: Index): boolean {
    for (let index = Math.max(from, this.startIndex) + 1; index <= through; index++) {
      const entry = this.entryAt(index);
      invariant(entry !== undefined || index > this.lastIndex, 'only applied entries are on the disk alone', { index });
      if (entry?.kind === 'conf') return true;
    }
    return false;
  }

  matches(index: Index, term: Term): boolean {
    return this.termAt(index) === term;
  }

  /** Whether this log is more up to date than one that ends with the given entry (Raft §5.4.1). */
  isAheadOf(lastIndex: Index, lastTerm: Term): boolean {
    return this.lastTerm === lastTerm ? this.lastIndex > lastIndex : this.lastTerm > lastTerm;
  }

  /**
   * The highest entry up to `index` that another log can share, if that log has `term` at `index`. Terms never decrease
   * along a log, so the other one has no higher term before it, and the boundary can be found by bisection.
   *
   * Example: with terms 1 1 4 4 4 here and term 3 at index 5 there, entries 3 to 5 cannot match, and the result is 2.
   * A compacted entry cannot be ruled out, so it counts as term 0.
   */
  lastPossibleMatch(index: Index, term: Term): LogPoint {
    let possible = 0;
    let ruledOut = Math.min(index, this.lastIndex) + 1;
    while (ruledOut - possible > 1) {
      const middle = possible + Math.floor((ruledOut - possible) / 2);
      if ((this.termAt(middle) ?? 0) > term) ruledOut = middle;
      else possible = middle;
    }
    return { index: possible, term: this.termAt(possible) ?? 0 };
  }

  /** Appends `entries`, replacing everything from the first of them on. */
  append(entries: readonly Entry[], from = 0): void {
    const first = (entries[from] as Entry).index;
    const last = this.lastIndex;
    invariant(first > this.commit && first <= last + 1, 'an append touches no committed entry and leaves no gap', {
      first,
      commit: this.commit,
      last,
    });
    if (first <= last) this.truncateFrom(first);
    if (first < this.staged) this.staged = first;
    for (let i = from; i < entries.length; i++) {
      const entry = entries[i] as Entry;
      invariant(entry.index === first + i - from, 'appended entries are contiguous', { at: entry.index, first });
      this.slots.push(entry);
      this.memoryBytes += entry.data.length;
    }
  }

  /** Replaces the whole log with a snapshot. */
  restore(index: Index, term: Term): void {
    invariant(index > this.commit, 'a snapshot only moves forward', { index, commit: this.commit });
    this.slots = [];
    this.head = 0;
    this.memoryBytes = 0;
    this.disk.clear();
    this.startIndex = index;
    this.startTerm = term;
    this.commit = index;
    this.handed = index;
    this.unapplied = 0;
    this.staged = index + 1;
    this.shared = none;
    this.sharedFrom = 0;
  }

  /** A lower index, as from a late message, has no effect: what is committed stays committed (Raft §5.3). */
  raiseCommit(index: Index): void {
    if (index <= this.commit) return;
    invariant(index <= this.lastIndex, 'only entries of the log are committed', { index, last: this.lastIndex });
    this.commit = index;
  }

  /** The next committed entries to apply: up to `maxBytes`, but at least one. */
  handOut(maxBytes: number): readonly Entry[] {
    const committed = this.page(this.handed + 1, this.commit, maxBytes);
    this.handed += committed.length;
    this.unapplied += dataBytes(committed) + committed.length * entryOverheadBytes;
    return committed;
  }

  applyTo(index: Index): void {
    for (let at = this.applied + 1; at <= index; at++) {
      const entry = this.entryAt(at);
      // Entries before a snapshot are gone and no longer count.
      if (entry !== undefined) this.unapplied -= entry.data.length + entryOverheadBytes;
    }
    this.applied = index;
  }

  /** Drops entries up to `through`; its term stays readable, since the next append may refer to it. */
  compact(through: Index): void {
    if (through <= this.startIndex) return;
    invariant(through <= this.applied && through < this.staged, 'only applied entries are compacted', {
      through,
      applied: this.applied,
      staged: this.staged,
    });
    const term = this.termAt(through) as Term;
    this.free(through);
    this.disk.drop(through);
    this.startIndex = through;
    this.startTerm = term;
  }

  /**
   * Evicts applied entries up to `durable` while those in memory exceed `bytes`. The last applied entry always stays,
   * because the next append refers to it.
   */
  evict(bytes: number, durable: Index): void {
    const through = Math.min(this.applied - 1, durable);
    while (
      this.lastEvicted < through &&
      this.memoryBytes + entryOverheadBytes * (this.slots.length - this.head) > bytes
    ) {
      const entry = this.slots[this.head] as Entry;
      this.free(entry.index);
      this.disk.take(entry);
    }
  }

  /**
   * The lowest index that is followed by at most `entries` entries and `bytes` of data, up to `through`. Never before
   * the start of the log.
   */
  windowBefore(through: Index, entries: number, bytes: number): Index {
    const lowest = Math.max(this.startIndex, through - entries);
    let at = through;
    let left = bytes;
    for (; at > lowest && at > this.disk.last; at--) {
      left -= this.entryAt(at)?.data.length ?? 0;
      if (left < 0) return at;
    }
    return at > lowest ? Math.max(lowest, this.disk.reach(at, left)) : at;
  }

  /**
   * The prefix of entries read from disk that matches the log by index and term. The disk also holds entries that
   * another leader has replaced.
   */
  matchingPrefix(from: Index, entries: readonly Entry[]): readonly Entry[] {
    const wrong = entries.findIndex(({ index, term }, i) => index !== from + i || !this.matches(index, term));
    return wrong < 0 ? entries : entries.slice(0, wrong);
  }

  /** Entries from `from` to `to`: up to `maxBytes`, but at least one. */
  page(from: Index, to: Index, maxBytes: number): readonly Entry[] {
    if (from > to) return none;
    const page: Entry[] = [];
    let bytes = 0;
    for (let index = from; index <= to; index++) {
      const entry = this.entryAt(index);
      invariant(entry !== undefined, 'a page lies inside the log', {
        index,
        first: this.firstIndex,
        last: this.lastIndex,
      });
      bytes += entry.data.length + entryOverheadBytes;
      if (bytes > maxBytes && page.length > 0) break;
      page.push(entry);
    }
    return page;
  }

  /** Like `page` to the end of the log, but returns the same array for the same request. */
  sharedPage(from: Index, maxBytes: number): readonly Entry[] {
    const last = this.lastIndex;
    if (from > last) return none;
    if (from !== this.sharedFrom || last !== this.sharedLast || maxBytes !== this.sharedMax) {
      this.shared = this.page(from, last, maxBytes);
      this.sharedFrom = from;
      this.sharedLast = last;
      this.sharedMax = maxBytes;
    }
    return this.shared;
  }

  /** Clears the slots up to `through`. The caller must update the index of the first entry in memory. */
  private free(through: Index): void {
    const keep = this.head + Math.max(0, through - this.lastEvicted);
    for (; this.head < keep; this.head++) {
      this.memoryBytes -= (this.slots[this.head] as Entry).data.length;
      this.slots[this.head] = undefined;
    }
    if (this.head >= trimSlotsMin && this.head * 2 >= this.slots.length) {
      this.slots.splice(0, this.head);
      this.head = 0;
    }
  }

  private truncateFrom(first: Index): void {
    const length = this.head + first - this.lastEvicted - 1;
    for (let slot = length; slot < this.slots.length; slot++)
      this.memoryBytes -= (this.slots[slot] as Entry).data.length;
    this.slots.length = length;
    this.shared = none;
    this.sharedFrom = 0;
  }
}

export function dataBytes(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entry.data.length;
  return bytes;
}
