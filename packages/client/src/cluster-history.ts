import { CoterieError, invariant } from '@coterie/errors';
import type { KvClock } from '@coterie/kv';
import type { HistoryInfo, MemberReport } from '@coterie/session';
import type { Comparison, Operation, WriteRequest } from '@coterie/kv/commands';

/** Former histories that are remembered, so that the client never returns to one. */
const formerMax = 1_024;

/**
 * Tracks which history of the cluster a client follows.
 *
 * A restore, a forced recovery and a new bootstrap each start a history with a new uid under the same cluster id.
 * Revisions, sessions and leases of one history mean nothing in another.
 */
export class ClusterHistory {
  readonly #clock: KvClock;
  readonly #listeners = new Set<() => void>();
  #current: HistoryInfo | undefined;
  #former: number[] = [];
  #epoch = 0;
  #revision = 0;
  #firstRevision = 0;
  #leaderlessSinceMs: number | undefined;

  constructor(clock: KvClock) {
    this.#clock = clock;
  }

  /** The number of replacements so far. */
  get epoch(): number {
    return this.#epoch;
  }

  /** The newest revision of the current history that the client knows of; 0 if none. */
  get revision(): number {
    return this.#revision;
  }

  /** The first revision that any member reported; 0 if none has. It precedes all writes of this client. */
  get firstRevision(): number {
    return this.#firstRevision;
  }

  get compactRevision(): number {
    return this.#current?.compactRevision ?? 0;
  }

  /** Notes a revision of the current history that an answer has shown. */
  saw(revision: number): void {
    if (revision > this.#revision) this.#revision = revision;
  }

  /** Notes the revision in a member's report, unless it belongs to another history. */
  note({ history }: MemberReport): void {
    this.#firstRevision ||= history?.revision ?? 0;
    if (history === null || history.uid !== this.#current?.uid) return;
    this.#current = history;
    this.#revision = Math.max(this.#revision, history.revision);
  }

  /** Whether any member has reported its history yet. */
  get known(): boolean {
    return this.#current !== undefined;
  }

  /** How long the client has been looking for a leader of the current history, in ms. */
  get leaderlessMs(): number {
    return this.#leaderlessSinceMs === undefined ? 0 : this.#clock.now() - this.#leaderlessSinceMs;
  }

  /** The listener runs after the last message from the old history and before the first call to the new one. */
  onReplaced(listener: () => void): void {
    this.#listeners.add(listener);
  }

  /** Whether the member is known not to belong to the current history. */
  differs({ history }: MemberReport): boolean {
    return this.#current !== undefined && history?.uid !== this.#current.uid;
  }

  /** Why the client must not use this member; undefined if it may. */
  whyUnusable(report: MemberReport): string | undefined {
    if (!this.differs(report)) return undefined;
    // Calls would wait there, and then run in whichever history the peer joins.
    const uid = report.history?.uid;
    if (uid === undefined) return 'it has not joined a cluster yet';
    // Typically a member of the old cluster that was left running.
    if (report.leader === undefined) return `it belongs to another cluster (uid ${uid}) that has no leader`;
    return this.#former.includes(uid) ? `it belongs to a cluster (uid ${uid}) that was replaced` : undefined;
  }

  /** Reports whether the client is looking for a leader. An idle client is not. */
  searching(searching: boolean): void {
    this.#leaderlessSinceMs = searching ? (this.#leaderlessSinceMs ?? this.#clock.now()) : undefined;
  }

  /**
   * Follows the history of the member in use, and notifies the listeners if that replaces another one.
   *
   * @param rolledBack it does so although it has the same uid
   */
  adopt({ history, leader }: MemberReport, rolledBack = false): void {
    this.searching(leader === undefined);
    if (history === null) return;
    const before = this.#current;
    const same = before?.uid === history.uid && !rolledBack;
    invariant(!this.#former.includes(history.uid), 'a client never returns to a history', { uid: history.uid });
    this.#current = history;
    this.#firstRevision ||= history.revision;
    this.#revision = Math.max(history.revision, same ? this.#revision : 0);
    if (before === undefined || same) return;
    if (before.uid !== history.uid) this.#former = [...this.#former, before.uid].slice(-formerMax);
    this.#epoch++;
    for (const listener of this.#listeners) listener();
  }

  /**
   * The error for a watch or an iteration that had reached a revision of an earlier history. The codes are those of any
   * revision that the cluster does not have, so that applications need no extra case.
   */
  streamError(reached: number): CoterieError {
    const { revision, compactRevision } = this.#current!;
    const message = `${replacedText}, so revision ${reached} no longer exists: read the current state again`;
    return revision < reached
      ? new CoterieError('ERR_FUTURE_REVISION', { message, revision })
      : new CoterieError('ERR_COMPACTED', { message, compactRevision });
  }
}

/** How errors and logs describe a replacement. */
export const replacedText = "the cluster's history was replaced by a restore, a forced recovery or a new bootstrap";

/** Whether a write refers to a lease or a revision, and so is valid only in the history in which it was issued. */
export function isHistoryBound(request: WriteRequest | Operation): boolean {
  switch (request.kind) {
    case 'txn':
      return (
        request.compare.some(comparesHistory) ||
        request.success.some(isHistoryBound) ||
        request.failure.some(isHistoryBound)
      );
    case 'attachLease':
    case 'renewLeases':
    case 'revokeLease':
    case 'compact':
      return true;
    default:
      return (
        'claim' in request ||
        ('lease' in request && typeof request.lease === 'number') ||
        ('ifRevision' in request && (request.ifRevision ?? 0) > 0)
      );
  }
}

/** A comparison with 0 only tests whether a key exists, or has a lease. */
function comparesHistory({ target, operand }: Comparison): boolean {
  return target !== 'value' && operand !== 0;
}
