import type { CallControl, Consistency } from '@coterie/kv';
import type { ReadPolicy, ReadWaiter } from '@coterie/raft';
import type { Deadlines } from '@coterie/session';
import type { PeerLifecycle } from '../lifecycle/peer-lifecycle.js';
import type { Replica } from '../replica/replica.js';

/** How fresh a read must be. */
export interface Freshness {
  readonly consistency: Consistency;
  readonly minRevision?: number;
}

/** How often it is looked whether a state that was just opened has caught up with its log. */
const pollMs = 5;

/** Lets a read through when the replica is as fresh as was asked. */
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
      // Without a standing lease it is served as its stronger sister.
      await this.confirm(what, replica, control, consistency === 'lease' ? 'lease' : 'index');
    } else if (!replica.before.isIn(replica.node.appliedIndex)) {
      await this.#remember(what, replica, control);
    }
    const minRevision = Math.max(wanted.minRevision ?? 0, this.#lifecycle.shownRevision);
    if (replica.machine.revision >= minRevision) return;
    const timeoutMs = control.timeoutMs ?? this.#requestTimeoutMs;
    await replica.machine.waitForRevision(minRevision, { ...control, timeoutMs });
  }

  /** After a start: what a client has read before must not be gone. */
  async #remember(what: string, replica: Replica, control: CallControl): Promise<void> {
    const { before, node } = replica;
    if (!before.certain) {
      await this.confirm(what, replica, control);
      before.confirm();
      return;
    }
    const caughtUp = (): boolean => before.isIn(node.appliedIndex);
    await this.#deadlines.until(what, control, this.#requestTimeoutMs, pollMs, caughtUp);
  }

  /** Waits for the leader's word on the commit index, and for the own replica to reach it. */
  confirm(what: string, replica: Replica, control: CallControl, policy: ReadPolicy = 'index'): Promise<undefined> {
    return this.#deadlines.run<undefined>(what, control, this.#requestTimeoutMs, (resolve, reject) => {
      const waiter: ReadWaiter = {
        cancelled: false,
        settle: (error) => {
          if (error === undefined) resolve(undefined);
          // Why the peer has stopped says more than a read that was given up.
          else reject(this.#lifecycle.stage.refusal ?? error);
        },
      };
      replica.node.read(waiter, policy);
      return () => (waiter.cancelled = true);
    });
  }
}
