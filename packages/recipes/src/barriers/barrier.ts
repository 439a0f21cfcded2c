import type { CallOptions, Kv } from '@coterie/kv';
import { inKeyTurn } from '@coterie/kv/parts';
import { inRootContext } from '@coterie/system';
import { callOptions, checkFlag } from '../kernel/arguments.js';
import { Call } from '../kernel/call.js';
import type { Session } from '../kernel/session.js';
import type { Sessions } from '../kernel/sessions.js';
import { until, type Entries } from '../kernel/until.js';
import { localMutexOf } from '../locks/local-mutex.js';

/** The ephemeral holds of one barrier that may wait at once for their session. */
const holdsMax = 1_000_000;

/** A barrier that blocks waiters until it is released. */
export interface Barrier {
  /**
   * Sets the barrier.
   *
   * @param opts `ephemeral`: release the barrier when this process's session ends
   * @returns false if it was already set
   */
  hold(opts?: CallOptions & { ephemeral?: boolean | undefined }): Promise<boolean>;
  /**
   * Removes the barrier, which unblocks all waiters.
   *
   * @returns false if it was not set
   */
  release(opts?: CallOptions): Promise<boolean>;
  /**
   * Waits until the barrier is released. Resolves immediately if it is not set.
   *
   * @throws CoterieError ERR_TIMEOUT, ERR_ABORTED, ERR_CLOSED; the error of a failed or removed peer
   */
  wait(opts?: CallOptions): Promise<void>;
}

/** Keeps the session alive until the barrier's key is deleted, by any process. */
async function keepSession(kv: Kv, key: string, revision: number, session: Session): Promise<void> {
  const { clock, lease } = session;
  const id = session.nextId();
  session.enter(id, { lost: () => undefined });
  const gone = (entries: Entries<string>) => (entries.get(key)?.createRevision === revision ? undefined : true);
  try {
    await until(kv, key, gone, new Call({ signal: lease.signal }, clock), clock, { since: 'now' });
  } catch {
    // The session has ended, or the store is closed.
  }
  session.leave(id);
}

export function barrierAt(kv: Kv, key: string, sessions: Sessions): Barrier {
  return {
    async hold(opts) {
      const { ephemeral, ...rest } = callOptions(opts, ['ephemeral']);
      checkFlag(ephemeral, 'ephemeral');
      const call = new Call(rest, sessions.clock);
      if (ephemeral !== true) return (await kv.put(key, sessions.member, { ...call.rest(), ifRevision: 0 })).ok;
      // Before the turn, or the lease's grant could queue behind a write that waits for this call.
      const opening = sessions.open();
      opening.catch(() => undefined);
      return inKeyTurn(kv, { key, batched: true, limits: call.rest() }, async (view) => {
        // The waits for a session can end in any order.
        const leave = await localMutexOf(kv, key).enter('a barrier', call, holdsMax);
        try {
          const session = await call.wait(opening);
          const put = view.put(key, sessions.member, { ...call.rest(), ifRevision: 0, lease: session.lease });
          // The engine keeps the puts in order, so the next one need not wait for this one's commit.
          leave();
          const { ok, revision } = await put;
          if (ok) void inRootContext(() => keepSession(kv, key, revision, session));
          return ok;
        } finally {
          leave();
        }
      });
    },
    async release(opts) {
      const { deleted } = await kv.delete(key, callOptions(opts));
      return deleted > 0;
    },
    async wait(opts) {
      // Waits only for the current barrier. One that is set again right after its release must not block.
      let awaited: number | undefined;
      const released = (entries: Entries<string>): true | undefined => {
        const revision = entries.get(key)?.createRevision;
        awaited ??= revision;
        return revision === undefined || revision !== awaited ? true : undefined;
      };
      const call = new Call(callOptions(opts), sessions.clock);
      await until(kv, key, released, call, sessions.clock, { since: 'now' });
    },
  };
}
