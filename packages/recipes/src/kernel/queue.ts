import type { CoterieError } from '@coterie/errors';
import type { AnyKv, Entry, GetOptions, Kv } from '@coterie/kv';
import { readRange } from './read-range.js';

/** The value of a queue entry. */
export interface Ticket {
  readonly member: string;
  /** When it was requested, in ms since the epoch on its maker's clock. Tickets stored before 0.4.0 lack it. */
  readonly at?: number | undefined;
  /** Exclusive unless `read`. */
  readonly mode?: 'read' | undefined;
  /** Only makes a write lock's ticket longer, so that its downgrade adds no bytes to a full quota. */
  readonly exclusive?: true;
  /** Default 1. */
  readonly permits?: number | undefined;
  /** The total permits, as far as its maker knows. */
  readonly limit?: number | undefined;
  /** Data for other processes. */
  readonly data?: unknown;
  /** The prefixes of all queues of this acquisition, if there are several. */
  readonly also?: readonly string[] | undefined;
}

/** A holder or waiter in a queue. */
export interface QueueEntry {
  readonly key: string;
  /** The revision that created it. This is its position in the queue, and its holder's token. */
  readonly revision: number;
  readonly ticket: Ticket;
}

/** A queue at one revision. */
export interface QueueState {
  /** In the order of their revisions. */
  readonly entries: Iterable<QueueEntry>;
  /** The stored limit, if any. */
  readonly limit: number | undefined;
}

/**
 * Selects the holders from the head of a queue.
 *
 * Later entries never affect earlier ones, so an admitted entry holds until it is deleted. A fence therefore only has
 * to check that the entry exists.
 */
export type Rule = (state: QueueState) => Iterable<QueueEntry>;

/** A queue in a store. */
export interface Queue {
  /** For messages: `lock 'orders/42'`. */
  readonly name: string;
  /** All its keys begin with this, and those of no other queue. */
  readonly prefix: string;
  readonly rule: Rule;
  /** The rule gives the same result if the first holder represents all holders, with the sum of their permits. */
  readonly additive?: boolean | undefined;
  /** The error for an entry that can never be admitted under this limit, and would block all behind it. */
  readonly refuse?: ((ticket: Ticket, limit: number) => CoterieError | undefined) | undefined;
}

/** The key of a queue's stored limit. It cannot collide with entries, whose ids start with a digit. */
export function limitKey({ prefix }: Queue): string {
  return `${prefix}limit`;
}

/** A view of the store with the encodings of queues. */
export function ticketsOf(kv: AnyKv): Kv<string, Ticket> {
  return kv.withEncoding<Ticket>({ value: 'json' }).withEncoding({ key: 'utf8' });
}

/** Builds a queue's state from the keys under its prefix, given in any order. */
export function queueStateOf(
  queue: Queue,
  stored: Iterable<Entry<string, Ticket>>,
): QueueState & { readonly entries: readonly QueueEntry[] } {
  const entries: QueueEntry[] = [];
  let limit: number | undefined;
  for (const { key, createRevision, value } of stored) {
    if (key === limitKey(queue)) limit = value.limit;
    else entries.push({ key, revision: createRevision, ticket: value });
  }
  return { entries: entries.sort((a, b) => a.revision - b.revision), limit };
}

/** Reads a queue at the revision in the options, or at the current one. */
export async function readQueue(kv: Kv<string, Ticket>, queue: Queue, opts?: GetOptions): Promise<QueueState> {
  return queueStateOf(queue, (await readRange(kv, { prefix: queue.prefix }, opts)).entries);
}
