import type { CoterieError } from '@coterie/errors';
import type { AnyKv, Entry, GetOptions, Kv } from '@coterie/kv';
import { readRange } from './read-range.js';

/** What an entry of a queue says of whoever made it. */
export interface Ticket {
  readonly member: string;
  /** When it was requested, in ms since the epoch on its maker's clock. Releases before 0.4.0 do not write it. */
  readonly at?: number | undefined;
  /** Exclusive unless `read`. */
  readonly mode?: 'read' | undefined;
  /** Only makes a write lock's ticket longer, so that its downgrade adds no bytes to a full quota. */
  readonly exclusive?: true;
  /** How much of it. Left out: 1. */
  readonly permits?: number | undefined;
  /** How much there is, as far as its maker knows. */
  readonly limit?: number | undefined;
  /** What it wants others to know. */
  readonly data?: unknown;
  /** All queues in which the same acquisition stands, by their prefixes; left out where that is one. */
  readonly also?: readonly string[] | undefined;
}

/** An entry of a queue: somebody who holds, or waits. */
export interface QueueEntry {
  readonly key: string;
  /** The revision that made it: its place in the order, and the token of whoever holds by it. */
  readonly revision: number;
  readonly ticket: Ticket;
}

/** What a queue is like at one revision. */
export interface QueueState {
  /** In the order of their revisions. */
  readonly entries: Iterable<QueueEntry>;
  /** The limit that was set for all, if one was. */
  readonly limit: number | undefined;
}

/**
 * Who of a queue holds: some of its entries from the head on.
 *
 * It looks at the order alone, and what comes later changes nothing for those before. So an entry that holds does so
 * until it is gone, and "it is there" is all that a fence has to compare.
 */
export type Rule = (state: QueueState) => Iterable<QueueEntry>;

/** One queue, as it lies in a store. */
export interface Queue {
  /** For messages: `lock 'orders/42'`. */
  readonly name: string;
  /** All its keys begin with this, and those of no other queue. */
  readonly prefix: string;
  readonly rule: Rule;
  /** The rule gives the same result if the first holder stands for all holders, with the sum of their permits. */
  readonly additive?: boolean | undefined;
  /** Why an entry can never hold under this limit; it would keep everybody behind it waiting. */
  readonly refuse?: ((ticket: Ticket, limit: number) => CoterieError | undefined) | undefined;
}

/** The key of the limit that is set for a queue. No entry has it: theirs begin with a number. */
export function limitKey({ prefix }: Queue): string {
  return `${prefix}limit`;
}

/** A store as queues lie in it. */
export function ticketsOf(kv: AnyKv): Kv<string, Ticket> {
  return kv.withEncoding<Ticket>({ value: 'json' }).withEncoding({ key: 'utf8' });
}

/** What the entries say that lie below the prefix of a queue, in any order. */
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

/** A queue at one revision: that of the options, or the present one. */
export async function readQueue(kv: Kv<string, Ticket>, queue: Queue, opts?: GetOptions): Promise<QueueState> {
  return queueStateOf(queue, (await readRange(kv, { prefix: queue.prefix }, opts)).entries);
}
