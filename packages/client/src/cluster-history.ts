import { CoterieError } from '@coterie/errors';
import type { KvClock } from '@coterie/kv';
import type { HistoryInfo, MemberNews } from '@coterie/session';

/** The client returns to a history that it has left only after trying this long to reach the current one, in ms. */
export const returnAfterMs = 60_000;
/** Former histories that are remembered. */
const formerMax = 16;

/**
 * Tracks which history of the cluster a client follows.
 *
 * A restore, a forced recovery and a new bootstrap each start a history with a new uid under the same cluster id.
 * Revisions, sessions and leases of one history mean nothing in another. Members of releases up to 0.2.0 report no uid;
 * they are assumed to belong to the current history.
 */
export class ClusterHistory {
  readonly #clock: KvClock;
  readonly #listeners = new Set<() => void>();
  #current: HistoryInfo | undefined;
  #former: number[] = [];
  #epoch = 0;
  /** Since when only members of a former history have answered. */
  #refusingSinceMs: number | undefined;

  constructor(clock: KvClock) {
    this.#clock = clock;
  }

  /** The number of replacements so far. */
  get epoch(): number {
    return this.#epoch;
  }

  /** Whether any member has reported its history yet. */
  get known(): boolean {
    return this.#current !== undefined;
  }

  /** The listener runs after the last message from the old history and before the first call to the new one. */
  onReplaced(listener: () => void): void {
    this.#listeners.add(listener);
  }

  /** Whether the member is known not to belong to the current history. */
  differs({ history }: MemberNews): boolean {
    return this.#current !== undefined && history !== undefined && history?.uid !== this.#current.uid;
  }

  /** Why the client must not use this member; undefined if it may. */
  whyUnusable(news: MemberNews): string | undefined {
    if (!this.differs(news)) return undefined;
    // Calls would wait there, and then run in whichever history the peer joins.
    const uid = news.history?.uid;
    if (uid === undefined) return 'it has not joined a cluster yet';
    // Typically a member of the old cluster that was left running.
    if (news.leader === undefined) return `it belongs to another cluster (uid ${uid}) that has no leader`;
    if (!this.#former.includes(uid)) return undefined;
    const now = this.#clock.now();
    this.#refusingSinceMs ??= now;
    // Not for ever: an operator may abandon a restore and start the original members again.
    if (now - this.#refusingSinceMs >= returnAfterMs) return undefined;
    return `it belongs to a cluster (uid ${uid}) that was replaced`;
  }

  /** A member of the current history was reachable until now. */
  reached(): void {
    this.#refusingSinceMs = undefined;
  }

  /** Follows the history of the member in use, and notifies the listeners if that replaces another one. */
  adopt({ history }: MemberNews): void {
    this.reached();
    if (history === undefined || history === null) return;
    const before = this.#current;
    this.#current = history;
    if (before === undefined || before.uid === history.uid) return;
    this.#former = [...this.#former.filter((uid) => uid !== history.uid), before.uid].slice(-formerMax);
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
