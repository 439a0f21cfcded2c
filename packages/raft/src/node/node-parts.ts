import type { NodeId } from '../core/messages.js';
import type { CoreConfig, Random } from '../core/ready.js';
import type { LogTimeNote } from './log-time.js';
import type { Trace } from '../core/trace-event.js';
import type { Clock, TurnScheduler, WallClock } from '../ports/clock.js';
import type { CommandFilter } from '../ports/command-filter.js';
import type { LoadedLog, LogStorage } from '../ports/log-storage.js';
import type { Observer, RaftNotice } from '../ports/observer.js';
import type { OutagePort } from '../ports/outage.js';
import type { SnapshotStore } from '../ports/snapshot-store.js';
import type { StateMachine } from '../ports/state-machine.js';
import type { Transport } from '../ports/transport.js';
import type { NodeOptions } from './options.js';

/** All dependencies of a `RaftNode`. It accesses nothing else. */
export interface NodeParts {
  readonly id: NodeId;
  readonly options: NodeOptions;
  /** Overrides of the core's own defaults. */
  readonly core?: Partial<CoreConfig>;
  /** The node keeps this object, and reads `entries` only while it is constructed: empty them then to save memory. */
  readonly loaded: LoadedLog;
  /** The last {@link RaftNode.logTimeNote} of the previous process, if it was saved. */
  readonly logTime?: LogTimeNote | undefined;
  /**
   * Called before a leader's first stamp. It may return a later log time, to count time that passed without a leader.
   */
  readonly resumeLogTime?: ((term: number, logTimeMs: number) => number) | undefined;
  /** Lets a cluster count the time of an outage. Without it, log time pauses. */
  readonly outage?: OutagePort | undefined;
  readonly storage: LogStorage;
  readonly machine: StateMachine;
  /** Snapshots of `machine`; one object may be both. */
  readonly snapshots: SnapshotStore;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly wall: WallClock;
  readonly turns: TurnScheduler;
  readonly random: Random;
  readonly observer: Observer;
  /** Like `observer`, for notices. */
  readonly notices?: (notice: RaftNotice) => void;
  /**
   * Called when the log cannot be read back from an index. Members that need it get a snapshot, and this one keeps
   * running, but could not restart until that part of the log is released. Only a snapshot after the damage helps, so
   * create one if `snapshots` has none that covers all applied entries.
   */
  readonly unreadable?: (index: number, error: Error) => void;
  /** Receives the core's trace events. See `CoreInit.trace`. */
  readonly trace?: Trace;
  /** Whether the log or state machine is overloaded. Local commands are refused, forwarded ones dropped. */
  readonly overloaded?: () => boolean;
  /**
   * Whether they are behind for a moment, as until a checkpoint ends. A leader then keeps commands in its queue.
   * Refused ones would cross the network again, and a lease could end while their sender backs off.
   */
  readonly busy?: () => boolean;
  /** Detects resent commands while this member leads. Default: a leader accepts every copy. */
  readonly filter?: CommandFilter;
}
