import type { LogPoint } from './log.js';
import type { Message, NodeId, SnapshotMeta } from './messages.js';
import type { HardState, ReadState, Ready, Role } from './ready.js';

/** Effects that wait to be drained, and the state last reported, so that only changes are reported. */
export class Outbox {
  send: Message[] = [];
  after: Message[] = [];
  reads: ReadState[] = [];
  snapshotsTo: NodeId[] = [];
  fetches: LogPoint[] = [];
  /** The newest position assigned to heartbeats since the last drain, or 0. */
  position = 0;
  /** A received snapshot whose mark has not been submitted to the storage yet. */
  snapshot: SnapshotMeta | undefined;
  /** Snapshot marks that are not durable yet, including the one above. No later entry is applied until they are. */
  private undurableSnapshots = 0;

  reportedHardState: HardState;
  reportedSoft: NonNullable<Ready['soft']>;

  constructor(hardState: HardState) {
    this.reportedHardState = hardState;
    this.reportedSoft = { leader: 0, role: 'follower' satisfies Role, term: hardState.term };
  }

  get snapshotPending(): boolean {
    return this.undurableSnapshots > 0;
  }

  /** Requests a read once, however many members need it. */
  fetch(at: LogPoint): void {
    if (!this.fetches.some(({ index }) => index === at.index)) this.fetches.push(at);
  }

  stageSnapshot(meta: SnapshotMeta): void {
    // A newer snapshot replaces one that was never submitted to the storage.
    if (this.snapshot === undefined) this.undurableSnapshots++;
    this.snapshot = meta;
  }

  snapshotDurable(): void {
    this.undurableSnapshots--;
  }
}
