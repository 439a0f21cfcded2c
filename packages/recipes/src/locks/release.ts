import { invalidWrite } from '@coterie/errors';
import type { AnyKv, AnyOp, CallOptions } from '@coterie/kv';
import { Call } from '../kernel/call.js';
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
 * Takes a lock away from whoever holds it, or waits for it, by that token. The holder is told who did that: its signal
 * aborts, and its writes are refused from the same revision on.
 *
 * @returns false when nobody has that token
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
    for (const { key, revision, ticket } of entries) {
      if (revision !== token) continue;
      const why = `'${name}' was force-released by ${sessions.member}`;
      const done = await tickets.txn(
        {
          compare: [tickets.cmp.createRevision(key, '==', token)],
          success: takeAway(kv, queue, { key, ticket }, why),
        },
        call.rest(),
      );
      return done.succeeded;
    }
  }
  return false;
}

/** What takes an entry away and tells its session. */
export function takeAway(
  kv: AnyKv,
  { prefix }: Queue,
  { key, ticket }: Pick<QueueEntry, 'key' | 'ticket'>,
  why: string,
): AnyOp[] {
  const texts = kv.withEncoding({ key: 'utf8', value: 'utf8' });
  const id = key.slice(prefix.length);
  const lease = Number(id.split('.')[0]);
  return [
    ...(ticket.also ?? [prefix]).map((each) => texts.op.delete(each + id)),
    texts.op.put(noticeKey(lease, id), why, { lease }),
  ];
}
