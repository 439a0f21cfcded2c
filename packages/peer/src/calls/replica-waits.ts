import { hasCode, type CoterieError } from '@coterie/errors';
import type { CallControl } from '@coterie/kv';
import { remaining } from '@coterie/session';
import type { PeerLifecycle } from '../lifecycle/peer-lifecycle.js';
import type { PeerParts } from '../lifecycle/peer-parts.js';
import { errorForCall } from '../replica/peer-errors.js';
import type { Replica } from '../replica/replica.js';
import { explainNoLeader } from './no-leader.js';

/** Lets calls wait for a replica, at the first start and across a rejoin. */
export class ReplicaWaits {
  readonly #parts: PeerParts;
  readonly #lifecycle: PeerLifecycle;

  constructor(parts: PeerParts, lifecycle: PeerLifecycle) {
    this.#parts = parts;
    this.#lifecycle = lifecycle;
  }

  /** Waits until this peer is a member. */
  replica(what: string, control: CallControl, outcome?: 'not-applied'): Promise<Replica> {
    const { refusal, replica } = this.#lifecycle.stage;
    if (refusal !== undefined) return Promise.reject(errorForCall(refusal, outcome));
    return replica === undefined ? this.nextReplica(what, control, outcome) : Promise.resolve(replica);
  }

  nextReplica(what: string, control: CallControl, outcome?: 'not-applied'): Promise<Replica> {
    return this.explainNoLeader(
      this.#lifecycle.pendingCalls.wait(what, control, this.#parts.requestTimeoutMs),
      control,
      outcome,
    );
  }

  /** @param outcome the outcome of a write that has not started if `work` fails */
  explainNoLeader<T>(work: Promise<T>, control: CallControl, outcome?: 'not-applied'): Promise<T> {
    return work.catch((error: unknown) => {
      throw explainNoLeader(error, this.#lifecycle, this.#parts, control, outcome);
    });
  }

  /** Whether a call failed only because the cluster has dropped this member, which is about to rejoin. */
  isDueToRejoin(error: unknown): error is CoterieError {
    const { name, refusal } = this.#lifecycle.stage;
    const dropped = name === 'resetting' && refusal.code === 'ERR_NO_LEADER';
    return dropped && hasCode(error, 'ERR_NO_LEADER');
  }

  remaining(control: CallControl, begunMs: number): CallControl {
    return remaining(control, this.#parts.requestTimeoutMs, this.#parts.ports.clock.now() - begunMs);
  }
}
