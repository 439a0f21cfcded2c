import type { CallControl, Consistency } from '@coterie/kv';
import type { ReadPolicy, ReadWaiter } from '@coterie/raft';
import type { Deadlines } from '@coterie/session';
import type { PeerLifecycle } from '../lifecycle/peer-lifecycle.js';
import type { Replica } from '../replica/replica.js';

/** The consistency that a read requires. */
export interface Freshness {
  readonly consistency: Consistency;
  readonly minRevision?: number;
}

/** The polling interval while a restarted replica replays its log. */
const pollMs = 5;

/** Delays a read until the replica meets the requested consistency. */
export class ReadGate {
  readonly #lifecycle: Pick<PeerLifecycle, 'stage' | 'shownRevision'>;
  readonly #deadlines: Deadlines;
  readonly #requestTimeoutMs: number;

  constructor(
    lifecycle: Pick<PeerLifecycle, 'stage' | 'shownRevision'>,
    deadlines: Deadlines,
    requestTimeoutMs: number,
  ) {
    this.#lifecycle = lifecycle;
    this.#deadlines = deadlines;
    this.#requestTimeoutMs = requestTimeoutMs;
  }

  /** @throws CoterieError ERR_TIMEOUT, ERR_ABORTED, ERR_CLOSED, ERR_OVERLOADED */
  async pass(what: string, replica: Replica, wanted: Freshness, control: CallControl): Promise<void> {
    const { consistency } = wanted;
    if (consistency !== 'serializable') {
      // Without a valid leader lease, a lease read falls back to a read index.
      await this.confirm(what, replica, control, consistency === 'lease' ? 'lease' : 'index');
    } else if (!replica.before.isIn(replica.node.appliedIndex)) {
      await this.#awaitRestartBarrier(what, replica, control);
    }
    const minRevision = Math.max(wanted.minRevision ?? 0, this.#lifecycle.shownRevision);
    if (replica.machine.revision >= minRevision) return;
    const timeoutMs = control.timeoutMs ?? this.#requestTimeoutMs;
    await replica.machine.waitForRevision(minRevision, { ...control, timeoutMs });
  }

  /** After a restart, waits until the replica has everything that a client may have read before. */
  async #awaitRestartBarrier(what: string, replica: Replica, control: CallControl): Promise<void> {
    const { before, node } = replica;
    if (!before.certain) {
      await this.confirm(what, replica, control);
      before.confirm();
      return;
    }
    const caughtUp = (): boolean => before.isIn(node.appliedIndex);
    await this.#deadlines.until(what, control, this.#requestTimeoutMs, pollMs, caughtUp);
  }

  /** Gets a read index from the leader, and waits until the local replica has applied it. */
  confirm(what: string, replica: Replica, control: CallControl, policy: ReadPolicy = 'index'): Promise<undefined> {
    return this.#deadlines.run<undefined>(what, control, this.#requestTimeoutMs, (resolve, reject) => {
      const waiter: ReadWaiter = {
        cancelled: false,
        settle: (error) => {
          if (error === undefined) resolve(undefined);
          // The reason why the peer stopped is more useful than the read's own error.
          else reject(this.#lifecycle.stage.refusal ?? error);
        },
      };
      replica.node.read(waiter, policy);
      return () => (waiter.cancelled = true);
    });
  }
}
