import { CoterieError } from '@coterie/errors';
import { leaderPriorityMax } from '../core/config.js';

/** Timing and limits of a {@link RaftNode}. Every limit is local: nothing that apply decides depends on one. */
export interface NodeOptions {
  /** A follower campaigns after one to two of these without a message from its leader. Default 1000 ms. */
  readonly electionTimeoutMs: number;
  /** The interval of a leader's heartbeats. Default: a tenth of the election timeout. */
  readonly heartbeatMs: number;
  /** Bytes of commands in one entry. Default 1 MiB. */
  readonly entryBytes: number;
  /** Commands in one entry, which a member applies without a pause. Default 128. */
  readonly entryCommands: number;
  /**
   * Bytes of commands that may wait to be proposed or forwarded. Beyond it, submissions are refused. Default 16 MiB.
   */
  readonly queueBytes: number;
  /** Reads that may wait for a leader's confirmation. Beyond it, they fail with ERR_OVERLOADED. Default 100,000. */
  readonly reads: number;
  /**
   * Longest time for each 64 MiB of a snapshot transfer, and again for catching up after it. A member slows the writes
   * for at most this time within six times as long. Default 600,000 ms.
   */
  readonly snapshotTransferMs: number;
  /** Entries retained for slow members, before the checkpoint at which the log could be truncated. Default 5,000. */
  readonly trailingEntries: number;
  /** The size limit of those entries, in bytes. Default 16 MiB. */
  readonly trailingBytes: number;
  /**
   * The most bytes of applied entries kept in memory, counting 256 extra per entry. Others are read back for lagging
   * members, if the log supports that. Default 4 MiB. If defaults were not filled in, all entries stay.
   */
  readonly logMemoryBytes?: number;
  /**
   * Bytes of log that a leader retains for members that are down. While a member catches up from a snapshot, writes
   * beyond this are slowed to half its speed, and up to twice this plus the snapshot's size is retained. Default
   * 256 MiB.
   */
  readonly heldLogBytes: number;
  /**
   * Makes bulk writes wait for the slowest healthy member, which may lag by so many bytes beyond what it takes in a
   * second. By default, they wait only for the leader's disk and the fastest quorum.
   */
  readonly lagBytes?: number;
  /**
   * Enables lease reads. A follower promises its leader to support no other candidate for about an election timeout,
   * and a leader serves reads locally during such promises. Default false. See
   * `docs/internals/adr/0005-leases-and-preference.md` for the assumptions.
   */
  readonly leaseReads: boolean;
  /** By how much, in percent, the clocks of two members may differ in rate. Default 10; 1 to 90. */
  readonly leaseDriftPercent: number;
  /** How much this member is preferred as leader. Default 0, up to 100. */
  readonly leaderPriority: number;
}

/** The default options of a node. */
export const defaultNodeOptions: NodeOptions = {
  electionTimeoutMs: 1000,
  heartbeatMs: 100,
  entryBytes: 1 << 20,
  entryCommands: 128,
  queueBytes: 16 << 20,
  reads: 100_000,
  snapshotTransferMs: 600_000,
  trailingEntries: 5000,
  trailingBytes: 16 << 20,
  logMemoryBytes: 4 << 20,
  heldLogBytes: 256 << 20,
  leaseReads: false,
  leaseDriftPercent: 10,
  leaderPriority: 0,
};

/** The longest delay of a Node timer, in ms. A longer one fires immediately, which would flood heartbeats. */
const timerMsMax = 2 ** 31 - 1;

/** The minimum and maximum of options that are not simply positive numbers. */
const ranges: Readonly<Record<string, readonly [number, number]>> = {
  electionTimeoutMs: [1, timerMsMax],
  heartbeatMs: [1, timerMsMax],
  trailingEntries: [0, Number.MAX_SAFE_INTEGER],
  trailingBytes: [0, Number.MAX_SAFE_INTEGER],
  logMemoryBytes: [0, Number.MAX_SAFE_INTEGER],
  leaseDriftPercent: [1, 90],
  leaderPriority: [0, leaderPriorityMax],
};

/**
 * Fills in the defaults, also for options that are `undefined`.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT naming the invalid or unknown option
 */
export function completeNodeOptions(
  given: Partial<{ [K in keyof NodeOptions]: NodeOptions[K] | undefined }> = {},
): NodeOptions {
  const names = [...Object.keys(defaultNodeOptions), 'lagBytes'] as (keyof NodeOptions)[];
  for (const name of Object.keys(given)) {
    if (!(names as string[]).includes(name)) refuse(name, `there is no option '${name}'`);
  }
  const set = Object.fromEntries(names.flatMap((name) => (given[name] === undefined ? [] : [[name, given[name]]])));
  const electionTimeoutMs = given.electionTimeoutMs ?? defaultNodeOptions.electionTimeoutMs;
  const heartbeatMs = Math.max(1, Math.round(electionTimeoutMs / 10));
  const options: NodeOptions = { ...defaultNodeOptions, heartbeatMs, ...set };
  for (const [name, value] of Object.entries(options) as [string, unknown][]) checkOption(name, value);
  // Raft §5.6: broadcastTime << electionTimeout; with fewer than three heartbeats a single lost one deposes a leader.
  if (options.electionTimeoutMs < 3 * options.heartbeatMs) {
    const message = `electionTimeoutMs (${options.electionTimeoutMs}) must be at least three heartbeatMs (${options.heartbeatMs})`;
    throw new CoterieError('ERR_INVALID_ARGUMENT', { message, argument: 'electionTimeoutMs' });
  }
  return options;
}

function checkOption(name: string, value: unknown): void {
  if (name === 'leaseReads') {
    if (typeof value !== 'boolean') refuse(name, `${name} must be a boolean`);
    return;
  }
  const [min, max] = ranges[name] ?? [1, Number.MAX_SAFE_INTEGER];
  if (Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max) return;
  if (ranges[name] === undefined) refuse(name, `${name} must be a positive whole number`);
  refuse(name, `${name} must be a whole number from ${min} to ${max}`);
}

function refuse(argument: string, message: string): never {
  throw new CoterieError('ERR_INVALID_ARGUMENT', { message, argument });
}

/** Election timeouts without progress after which a state machine that waits for its disk counts as stalled. */
const stateMachineStallTimeouts = 3;
/**
 * The minimum of that time, in ms. On a healthy disk, a read that shares the thread pool with the application may wait
 * for most of a second.
 */
const stateMachineStallMsMin = 2000;

/** The same time in ticks. */
export function stateMachineStallTicks({ electionTimeoutMs, heartbeatMs }: NodeOptions): number {
  return Math.ceil(Math.max(stateMachineStallTimeouts * electionTimeoutMs, stateMachineStallMsMin) / heartbeatMs);
}

/** Election timeout in ticks of one heartbeat. */
export function electionTicks(options: NodeOptions): number {
  return Math.ceil(options.electionTimeoutMs / options.heartbeatMs);
}

/** How long a transfer that has moved so many bytes may take. The default time allows for about 1 Mbit/s. */
export function transferMsMax(snapshotTransferMs: number, bytes: number): number {
  return snapshotTransferMs * Math.max(1, bytes / (64 << 20));
}
