import type { NodeId } from '../core/messages.js';
import type { CoreConfig, Random } from '../core/ready.js';
import type { LogTimeNote } from './log-time.js';
import type { Trace } from '../core/trace-event.js';
import type { Clock, TurnScheduler, WallClock } from '../ports/clock.js';
import type { CommandFilter } from '../ports/command-filter.js';
import type { LoadedLog, LogStorage } from '../ports/log-storage.js';
import type { Observer, RaftNotice } from '../ports/observer.js';
import type { SnapshotStore } from '../ports/snapshot-store.js';
import type { StateMachine } from '../ports/state-machine.js';
import type { Transport } from '../ports/transport.js';
import type { NodeOptions } from './options.js';

/** Everything a `RaftNode` stands on. All of it comes in through small interfaces; nothing else is read. */
export interface NodeParts {
  readonly id: NodeId;
  readonly options: NodeOptions;
  /** Overrides of the core's own defaults. */
  readonly core?: Partial<CoreConfig>;
  /** The node keeps this object, and reads `entries` only while it is constructed: empty them then to save memory. */
  readonly loaded: LoadedLog;
  /** What {@link RaftNode.logTimeNote} said last in the process before, if somebody kept it. */
  readonly logTime?: LogTimeNote | undefined;
  /**
   * Called before a leader's first stamp. It may return a later log time, to count time that passed without a leader.
   */
  readonly resumeLogTime?: ((term: number, logTimeMs: number) => number) | undefined;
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
   * Told when the log cannot be read back from an entry on. Whoever lacks it gets a snapshot, and the member goes on;
   * it would not start again with this log until that part of it has been released. Only a snapshot beyond the
   * damage helps: where `snapshots` has none of everything applied, have one made.
   */
  readonly unreadable?: (index: number, error: Error) => void;
  /** Told what happens in the core: see `CoreInit.trace`. */
  readonly trace?: Trace;
  /**
   * Whether log or state machine do not keep up: no command is taken then, own or forwarded. Default: they always do.
   */
  readonly overloaded?: () => boolean;
  /** Knows commands that are sent again while this member leads. Default: a leader takes every copy. */
  readonly filter?: CommandFilter;
}
