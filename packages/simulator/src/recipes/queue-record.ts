import type { Change } from '../checks/change-log.js';
import { holders, lowestLimit, type QueueKind, type StoredTicket } from './queue-rules.js';

/** A queue entry, from its creation on. */
export interface EntryRecord {
  readonly id: string;
  /** The revision that created it, which is its token. */
  readonly token: number;
  /** The lease that it is attached to. */
  readonly session: number;
  ticket: StoredTicket;
  /** The first revision at which it was a holder. */
  heldFrom?: number;
  /** A client has received a grant for it. */
  claimed?: true;
}

/** One queue, according to the committed history. */
export class QueueRecord {
  readonly kind: QueueKind;
  readonly prefix: string;
  /** The existing entries, in order of arrival. */
  readonly entries = new Map<string, EntryRecord>();
  /** All entries, including deleted ones. */
  readonly #byToken = new Map<number, EntryRecord>();
  /** The successive heads of the queue. */
  readonly #heads: EntryRecord[] = [];
  readonly #limits: { readonly revision: number; readonly limit: number }[] = [];
  #limit: number | undefined;

  constructor(kind: QueueKind, prefix: string) {
    this.kind = kind;
    this.prefix = prefix;
  }

  entry(token: number): EntryRecord | undefined {
    return this.#byToken.get(token);
  }

  /** Whether an entry exists and is a holder. */
  holds(token: number): boolean {
    const entry = this.#byToken.get(token);
    return entry?.heldFrom !== undefined && this.entries.get(entry.id) === entry;
  }

  /** The head of the queue after the entry with this token. */
  successor(token: number): EntryRecord | undefined {
    return this.#heads.find((entry) => entry.token > token);
  }

  /** The limit that was set, or else the one that the entries specify. */
  get limit(): number | undefined {
    return this.#limits.at(-1)?.limit;
  }

  /** The highest limit that was in force at any time since a revision. */
  highestLimit(since: number): number {
    const before = this.#limits.findLastIndex(({ revision }) => revision <= since);
    return Math.max(...this.#limits.slice(Math.max(0, before)).map(({ limit }) => limit));
  }

  /** Applies one change of a revision. Call {@link settle} after the last. @returns the deleted entry, if any */
  take({ key, value, createRevision, lease }: Change): EntryRecord | undefined {
    const id = key.slice(this.prefix.length);
    if (id === 'limit') {
      this.#limit = value === undefined ? undefined : (JSON.parse(value) as StoredTicket).limit;
      return undefined;
    }
    const known = this.entries.get(id);
    if (value === undefined) {
      this.entries.delete(id);
      return known;
    }
    const ticket = JSON.parse(value) as StoredTicket;
    if (known !== undefined) {
      known.ticket = ticket;
      return undefined;
    }
    const entry: EntryRecord = { id, token: createRevision, session: Number(lease), ticket };
    this.entries.set(id, entry);
    this.#byToken.set(entry.token, entry);
    return undefined;
  }

  /** Updates the holders at the end of a revision. */
  settle(revision: number): void {
    const entries = [...this.entries.values()];
    if (entries[0] !== undefined && entries[0] !== this.#heads.at(-1)) this.#heads.push(entries[0]);
    const tickets = entries.map(({ ticket }) => ticket);
    const limit = this.#limit ?? (this.kind === 'semaphore' ? lowestLimit(tickets) : undefined);
    if (limit !== undefined && limit !== this.#limits.at(-1)?.limit) this.#limits.push({ revision, limit });
    for (const entry of entries.slice(0, holders[this.kind](tickets, this.#limit))) entry.heldFrom ??= revision;
  }
}
