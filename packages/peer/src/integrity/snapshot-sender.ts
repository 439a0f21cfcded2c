import type { MvccStateMachine } from '@coterie/mvcc';
import type { Clock, NodeId, Transport } from '@coterie/raft';
import type { ControlMessageOf } from '../network/control-message.js';
import type { Member } from '../network/member-record.js';

/** The dependencies of a {@link SnapshotSender}. */
export interface SenderHost {
  readonly machine: Pick<MvccStateMachine, 'openSnapshot' | 'checkpointSoon' | 'checkpointIndex'>;
  readonly transport: Pick<Transport, 'sendSnapshot'>;
  readonly clock: Clock;
  readonly transferMs: number;
  /** Whether this member leads or knows no leader, and no divergence is detected. */
  maySend(): boolean;
  members(): readonly Member[];
}

/**
 * The sending side of a rebuild: sends the last checkpoint to a member that has lost its state.
 *
 * This bypasses Raft, which sees an intact log and nothing to send. If there is a leader, only the leader sends,
 * because its checkpoint is recent enough or soon will be. Without a leader any member may send, because the
 * requester's vote may be needed to elect one (of three members, one is wiped and one rebuilds). That is safe because a
 * checkpoint holds only committed entries. One transfer runs at a time, and other requesters retry.
 */
export class SnapshotSender {
  readonly #host: SenderHost;
  #transfer: { readonly abort: AbortController; readonly startedMs: number } | undefined;

  constructor(host: SenderHost) {
    this.#host = host;
  }

  onRebuild(message: ControlMessageOf<'rebuild'>): void {
    if (this.#transfer !== undefined || !this.#host.maySend()) return;
    const { memberId, name, incarnation, minIndex } = message;
    const known = this.#host.members().find(({ id }) => id === memberId);
    if (known?.name !== name || known.incarnation !== incarnation) return;
    this.#transfer = { abort: new AbortController(), startedMs: this.#host.clock.now() };
    void this.#send(memberId, minIndex, this.#transfer.abort.signal).finally(() => (this.#transfer = undefined));
  }

  /** Aborts a transfer that takes too long. The receiver keeps its data, and the next transfer resumes. */
  sweep(): void {
    if (this.#transfer === undefined) return;
    if (this.#host.clock.now() - this.#transfer.startedMs > this.#host.transferMs) this.#transfer.abort.abort();
  }

  close(): void {
    this.#transfer?.abort.abort();
  }

  /** Errors are ignored: the requester receives nothing and asks again. */
  async #send(to: NodeId, minIndex: number, signal: AbortSignal): Promise<void> {
    const { machine, transport } = this.#host;
    try {
      // The requester's log may start after this checkpoint, and a new member has no checkpoint yet. Start one for the
      // next request.
      if (machine.checkpointIndex < Math.max(1, minIndex)) {
        machine.checkpointSoon();
        return;
      }
      const { meta, source } = await machine.openSnapshot();
      try {
        if (!signal.aborted) await transport.sendSnapshot(to, meta, source, { signal });
      } finally {
        await source.close();
      }
    } catch {
      // An unreadable store has already reported the fault to this member.
    }
  }
}
