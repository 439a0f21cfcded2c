import type { CallControl } from '@coterie/kv';
import type { WriteRequest, WriteResult } from '@coterie/kv/commands';
import { awaitPhysicalCompaction } from '@coterie/mvcc/parts';
import type { Deadlines } from '@coterie/session';
import type { PeerLifecycle } from '../lifecycle/peer-lifecycle.js';
import type { PeerParts } from '../lifecycle/peer-parts.js';
import { errorForCall } from '../replica/peer-errors.js';
import type { Replica } from '../replica/replica.js';
import type { FeatureLevelGate } from './feature-level-gate.js';
import { withLeaseId } from './lease-ids.js';
import type { ReplicaWaits } from './replica-waits.js';

/** Takes a peer's writes to the queue of its replica, once there is one. */
export class PeerWrites {
  readonly #parts: PeerParts;
  readonly #lifecycle: PeerLifecycle;
  readonly #deadlines: Deadlines;
  readonly #waits: ReplicaWaits;
  readonly #levelGate: FeatureLevelGate;

  constructor(
    parts: PeerParts,
    lifecycle: PeerLifecycle,
    deadlines: Deadlines,
    waits: ReplicaWaits,
    levelGate: FeatureLevelGate,
  ) {
    this.#parts = parts;
    this.#lifecycle = lifecycle;
    this.#deadlines = deadlines;
    this.#waits = waits;
    this.#levelGate = levelGate;
  }

  write(request: WriteRequest, control: CallControl): Promise<WriteResult> {
    const leaderless = this.#lifecycle.stage.replica?.node.leader === 0;
    return leaderless ? this.#writeAcrossRejoin(request, control) : this.#write(request, control);
  }

  /** Repeats an unsent write after a rejoin. New writes are refused during the reset, so they cannot overtake it. */
  async #writeAcrossRejoin(request: WriteRequest, control: CallControl): Promise<WriteResult> {
    const begunMs = this.#parts.ports.clock.now();
    try {
      return await this.#write(request, control);
    } catch (error) {
      if (!this.#waits.isDueToRejoin(error) || error.outcome !== 'not-applied') throw error;
      const rest = this.#waits.remaining(control, begunMs);
      return this.#write(request, rest, this.#waits.nextReplica('a write', rest, 'not-applied'));
    }
  }

  /** Not `async`, because most writes wait for nothing here. */
  #write(request: WriteRequest, control: CallControl, next?: Promise<Replica>): Promise<WriteResult> {
    const { replica } = this.#lifecycle.stage;
    if (replica !== undefined) return this.#writeOn(replica, request, control);
    const member = next ?? this.#waits.replica('a write', control, 'not-applied');
    return member.then((awaited) => this.#writeOn(awaited, request, control));
  }

  #writeOn(replica: Replica, request: WriteRequest, control: CallControl): Promise<WriteResult> {
    const { stage } = this.#lifecycle;
    const running = stage.name === 'running' ? stage : undefined;
    const refusal = stage.refusal ?? running?.divergence;
    if (refusal !== undefined) return Promise.reject(errorForCall(refusal, 'not-applied'));
    if (!replica.awaitsLevel) return this.#enqueue(replica, request, control);
    // The write waits for the feature level in the queue, which keeps the order of the calls.
    return this.#enqueue(replica, request, control).catch((error: unknown) => {
      throw this.#levelGate.explain(error);
    });
  }

  #enqueue(replica: Replica, request: WriteRequest, control: CallControl): Promise<WriteResult> {
    const written = replica.queue.write(withLeaseId(request, this.#parts.ports.random), control);
    // With a known leader, the write path skips the extra promise.
    const done = replica.node.leader === 0 ? this.#waits.explainNoLeader(written, control, 'not-applied') : written;
    if (request.kind !== 'compact') return done;
    const { requestTimeoutMs } = this.#parts;
    return awaitPhysicalCompaction(request, done, replica.machine, this.#deadlines, control, requestTimeoutMs);
  }
}
