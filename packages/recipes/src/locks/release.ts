import { invalidWrite } from '@coterie/errors';
import type { AnyKv, AnyOp, CallOptions } from '@coterie/kv';
import { Call } from '../kernel/call.js';
import { storeIsFull } from '../kernel/errors.js';
import { readQueue, ticketsOf, type Queue, type QueueEntry } from '../kernel/queue.js';
import { noticeKey } from '../kernel/session.js';
import type { Sessions } from '../kernel/sessions.js';

/** Identifies a held lock by its name and its holder's token. */
export interface Acquired {
  readonly name: string;
  readonly token: number;
}

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function acquiredOf(what: Acquired): Acquired {
  if (typeof what !== 'object' || what === null) throw invalidWrite('what', 'must be { name, token }');
  if (Number.isSafeInteger(what.token) && what.token >= 1) return what;
  throw invalidWrite('token', 'must be the token of a lock, a positive integer');
}

/**
 * Removes the holder or waiter with this token. The holder is told who did it: its signal aborts, and its writes are
 * refused from the same revision on.
 *
 * @returns false if no entry has this token
 */
export async function releaseOther(
  kv: AnyKv,
  sessions: Sessions,
  queues: readonly Queue[],
  { name, token }: Acquired,
  opts?: CallOptions,
): Promise<boolean> {
  const call = new Call(opts, sessions.clock);
  const tickets = ticketsOf(kv);
  for (const queue of queues) {
    const { entries } = await readQueue(tickets, queue, call.rest());
    for (const entry of entries) {
      if (entry.revision === token)
        return evict(kv, queue, [entry], `'${name}' was force-released by ${sessions.member}`, call);
    }
  }
  return false;
}

/**
 * Removes entries, also when the quota has no space for the notices. Their sessions then see only the deletions.
 *
 * @returns false if one of them was already gone; nothing is removed then
 */
export async function evict(kv: AnyKv, queue: Queue, entries: QueueEntry[], why: string, call: Call): Promise<boolean> {
  const tickets = ticketsOf(kv);
  const compare = entries.map(({ key, revision }) => tickets.cmp.createRevision(key, '==', revision));
  const send = async (notice: string | undefined): Promise<boolean> => {
    const success = entries.flatMap((entry) => removalOps(kv, queue, entry, notice));
    return (await tickets.txn({ compare, success }, call.rest())).succeeded;
  };
  return send(why).catch((error: unknown) => {
    if (storeIsFull(error)) return send(undefined);
    throw error;
  });
}

/** The operations that remove an entry. With `why`, they also leave a notice for its session. */
export function removalOps(
  kv: AnyKv,
  { prefix }: Queue,
  { key, ticket }: Pick<QueueEntry, 'key' | 'ticket'>,
  why: string | undefined,
): AnyOp[] {
  const texts = kv.withEncoding({ key: 'utf8', value: 'utf8' });
  const id = key.slice(prefix.length);
  const lease = Number(id.split('.')[0]);
  return [
    ...(ticket.also ?? [prefix]).map((each) => texts.op.delete(each + id)),
    ...(why === undefined ? [] : [texts.op.put(noticeKey(lease, id), why, { lease })]),
  ];
}
