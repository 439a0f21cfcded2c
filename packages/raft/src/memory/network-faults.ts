import { CoterieError } from '@coterie/errors';

/** The faults that a {@link MemoryNetwork} injects. Probabilities are in [0, 1]. */
export interface NetworkFaults {
  /** The minimum latency, in ms. Default 0. */
  readonly minLatencyMs: number;
  /** The maximum latency, in ms. Each frame gets a random latency. Default 0. */
  readonly maxLatencyMs: number;
  /** The mean of an additional, exponentially distributed delay, in ms. Default 0. */
  readonly meanExtraMs: number;
  /** The probability that a frame takes twenty times as long, to model tail latency. Default 0. */
  readonly tail: number;
  /** The probability that a message is lost. Default 0. */
  readonly loss: number;
  /**
   * The probability that a frame is delivered twice. The copy uses its own connection, so it may arrive after newer
   * frames. Default 0.
   */
  readonly duplicate: number;
  /** The probability that a frame opens a new connection, which may overtake frames on the old one. Default 0. */
  readonly reconnect: number;
  /**
   * The probability that a frame is replayed up to `staleMs` later, to the process that then has the receiver's id.
   * This models messages from an old term or a dead process reaching a restarted one, as a relay can cause but TCP
   * cannot. Default 0. While it is 0, frames that were held back are dropped when due.
   */
  readonly stale: number;
  /** The longest delay of a replayed frame, in ms. Default 10,000. */
  readonly staleMs: number;
}

/** Traffic and fault counters. Each message, and each `sendBytes` payload, counts as one. */
export interface NetworkCounters {
  sent: number;
  delivered: number;
  /** Dropped at random. */
  lost: number;
  /** Dropped because the link was cut, at sending or in flight. */
  cut: number;
  /** Dropped because the receiver was not running, or one end does not list the other. */
  refused: number;
  /** Dropped because too many frames were in flight to one peer. */
  overflow: number;
  duplicated: number;
  /** Connections replaced by a new one. */
  reconnects: number;
  /** Frames delivered while an older one was still in flight. */
  overtaken: number;
  /** Frames replayed after a long delay. */
  stale: number;
  /** Frames held back on a clogged link. */
  clogged: number;
  /** Lost in flight when a connection was reset. */
  reset: number;
  snapshots: number;
  /** Snapshot transfers that started and failed. */
  snapshotsBroken: number;
}

const noFaults: NetworkFaults = {
  minLatencyMs: 0,
  maxLatencyMs: 0,
  meanExtraMs: 0,
  tail: 0,
  loss: 0,
  duplicate: 0,
  reconnect: 0,
  stale: 0,
  staleMs: 10_000,
};

/** Merges and validates a change of the faults. @throws CoterieError ERR_INVALID_ARGUMENT */
export function changeFaults(change: Partial<NetworkFaults>, from: NetworkFaults = noFaults): NetworkFaults {
  const next = { ...from, ...change };
  for (const name of ['loss', 'duplicate', 'reconnect', 'tail', 'stale'] as const) {
    if (!(next[name] >= 0 && next[name] <= 1)) refuse(name, `${name} must lie in [0, 1]`);
  }
  for (const name of ['minLatencyMs', 'meanExtraMs', 'staleMs'] as const) {
    if (!(next[name] >= 0 && Number.isFinite(next[name]))) refuse(name, `${name} must not be negative`);
  }
  if (!(next.maxLatencyMs >= next.minLatencyMs && Number.isFinite(next.maxLatencyMs))) {
    refuse('maxLatencyMs', 'maxLatencyMs must not be below minLatencyMs');
  }
  return next;
}

function refuse(argument: string, message: string): never {
  throw new CoterieError('ERR_INVALID_ARGUMENT', { message, argument });
}

export function newCounters(): NetworkCounters {
  return {
    sent: 0,
    delivered: 0,
    lost: 0,
    cut: 0,
    refused: 0,
    overflow: 0,
    duplicated: 0,
    reconnects: 0,
    overtaken: 0,
    stale: 0,
    clogged: 0,
    reset: 0,
    snapshots: 0,
    snapshotsBroken: 0,
  };
}
