import type { AnyKv } from '@coterie/kv';
import { keyOf } from '../kernel/names.js';
import type { Queue } from '../kernel/queue.js';
import { alone } from '../kernel/rules.js';
import { sessionsOf, type SessionOptions } from '../kernel/sessions.js';
import { electionAt, type Election } from './election.js';

/** Creates elections by name. */
export interface Elections<T extends AnyKv> {
  /**
   * Returns the election with this name.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT
   */
  election<D = unknown>(name: string): Election<T, D>;
}

/**
 * Creates leader elections on a store. Writes through `lead.kv` are fenced: the store refuses them once the leadership
 * has ended. A leader resigns only after its work has stopped.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 * @example
 * ```ts
 * import { createElections, type Kv } from 'coterie';
 *
 * export async function bill(kv: Kv, signal: AbortSignal): Promise<void> {
 *   await createElections(kv)
 *     .election('billing')
 *     .runWhileLeader(
 *       async (lead) => {
 *         for (let month = 1; month <= 12 && !lead.signal.aborted; month++) await lead.kv.put('billed', `${month}`);
 *       },
 *       { signal },
 *     );
 * }
 * ```
 */
export function createElections<T extends AnyKv>(kv: T, opts?: SessionOptions): Elections<T> {
  const sessions = sessionsOf(kv, opts);
  return {
    election<D>(name: string): Election<T, D> {
      const queue: Queue = { prefix: `${keyOf('election', name)}/`, name: `election '${name}'`, rule: alone };
      return electionAt<T, D>({ kv, sessions, queue, logger: opts?.logger });
    },
  };
}
