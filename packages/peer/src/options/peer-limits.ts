import { CoterieError } from '@coterie/errors';
import { defaultKvLimits, resolveKvLimits, type KvLimits } from '@coterie/kv';
import { historyLimitsOf, type HistoryLimits } from '@coterie/mvcc';
import { completeNodeOptions, type CoreConfig, type NodeOptions } from '@coterie/raft';

/** How a scrub spreads its work. */
export interface ScrubOptions {
  /** A round over everything takes about so long; default one day. 0: no scrub. */
  readonly periodMs: number;
  /** Never more than this, also when the period is too short for what is stored; default 8 MiB. */
  readonly bytesPerSecond: number;
}

/**
 * One day: a process that is restarted once a week still ends whole rounds, since a round begins anew with its process;
 * and 100 GiB a day are 1.2 MiB/s, which a disk does not notice.
 */
export const defaultScrubOptions: ScrubOptions = { periodMs: 86_400_000, bytesPerSecond: 8 * 1024 * 1024 };

/** All limits of one peer, complete. */
export interface PeerLimits {
  readonly node: NodeOptions;
  readonly kv: Partial<KvLimits>;
  readonly history: HistoryLimits;
  readonly checkpointBytes?: number;
  /** What follows from it. */
  readonly core?: Partial<CoreConfig>;
  readonly scrub: ScrubOptions;
}

/** What of the peer's own options its raft node takes. */
const choiceNames = ['electionTimeoutMs', 'heartbeatMs', 'leaseReads', 'leaseDriftPercent', 'leaderPriority'] as const;
type NodeChoices = { readonly [K in (typeof choiceNames)[number]]?: NodeOptions[K] | undefined };

const nodeNames = [
  ...['entryBytes', 'entryCommands', 'queueBytes', 'reads', 'snapshotTransferMs'],
  ...['trailingEntries', 'trailingBytes', 'logMemoryBytes', 'heldLogBytes'],
] as const;
const ownNames = [
  ...['historyRevisions', 'historyMs', 'historyBytes', 'checkpointBytes'],
  ...['scrubPeriodMs', 'scrubBytesPerSecond'],
] as const;

/**
 * Sorts `limits` of the peer's options to the parts that keep them. `docs/limits.md` has each.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT for an unknown name: a limit that is misspelt must not be a limit
 *   that is off
 */
export function resolvePeerLimits(
  given: Readonly<Record<string, number | undefined>> | undefined,
  choices: NodeChoices,
): PeerLimits {
  const limits = given ?? {};
  const kvNames = Object.keys(defaultKvLimits);
  for (const name of Object.keys(limits)) {
    if (kvNames.includes(name) || ([...nodeNames, ...ownNames] as string[]).includes(name)) continue;
    throw new CoterieError('ERR_INVALID_ARGUMENT', {
      message: `there is no limit '${name}'`,
      argument: `limits.${name}`,
    });
  }
  const chosen = (names: readonly string[]): Record<string, number> =>
    Object.fromEntries(names.flatMap((name) => (limits[name] === undefined ? [] : [[name, limits[name]]])));
  return {
    node: completeNodeOptions({
      ...Object.fromEntries(choiceNames.map((name) => [name, choices[name]])),
      ...chosen(nodeNames),
    }),
    // Refused here, before anything is opened, if one lies above what the cluster allows.
    kv: resolveKvLimits(chosen(kvNames)),
    history: historyLimitsOf(limits),
    scrub: {
      periodMs: limits['scrubPeriodMs'] ?? defaultScrubOptions.periodMs,
      bytesPerSecond: limits['scrubBytesPerSecond'] ?? defaultScrubOptions.bytesPerSecond,
    },
    ...(limits['checkpointBytes'] === undefined ? {} : followingFrom(limits['checkpointBytes'])),
  };
}

/** Entries may wait for the store as long as changes may wait for its disk: see `ApplyBrake`. */
function followingFrom(checkpointBytes: number): Pick<PeerLimits, 'checkpointBytes' | 'core'> {
  return { checkpointBytes, core: { maxUnappliedBytes: Math.min(3 * checkpointBytes, Number.MAX_SAFE_INTEGER) } };
}
