import { CoterieError, invalid } from '@coterie/errors';
import { defaultKvLimits, resolveKvLimits, type KvLimits } from '@coterie/kv';
import { historyLimitsOf, type HistoryLimits } from '@coterie/mvcc/parts';
import { completeNodeOptions, type CoreConfig, type NodeOptions } from '@coterie/raft';
import { memoryShares, type MemorySizes, resolveMemory } from '@coterie/store';
import { memoryLimitBytes } from '@coterie/system';
import type { PeerOptions } from './peer-options.js';
import { checkBoolean } from './value-checks.js';

/** The pace of the background scrub. */
export interface ScrubOptions {
  /** The target duration of a full round. Default one day. 0 disables scrubbing. */
  readonly periodMs: number;
  /** The maximum read rate, even if a round then exceeds its period. Default 8 MiB. */
  readonly bytesPerSecond: number;
}

/**
 * A round restarts with the process, so one day lets a process that restarts weekly complete its rounds. At 100 GiB per
 * day the rate is 1.2 MiB/s, which is negligible for a disk.
 */
export const defaultScrubOptions: ScrubOptions = { periodMs: 86_400_000, bytesPerSecond: 8 * 1024 * 1024 };

/** The resolved limits of one peer. */
export interface PeerLimits {
  readonly node: NodeOptions;
  readonly kv: Partial<KvLimits>;
  readonly history: HistoryLimits;
  readonly checkpointBytes: number | undefined;
  readonly memory: MemorySizes;
  /** The core's share of the memory. */
  readonly core: Partial<CoreConfig>;
  readonly scrub: ScrubOptions;
}

/** The peer options that are passed to the Raft node. */
const choiceNames = ['electionTimeoutMs', 'heartbeatMs', 'leaseReads', 'leaseDriftPercent', 'leaderPriority'] as const;

const nodeNames = [
  'entryBytes',
  'entryCommands',
  'queueBytes',
  'reads',
  'snapshotTransferMs',
  'trailingEntries',
  'trailingBytes',
  'logMemoryBytes',
  'heldLogBytes',
  'lagBytes',
] as const;
const ownNames = [
  'historyRevisions',
  'historyMs',
  'historyBytes',
  'checkpointBytes',
  'scrubPeriodMs',
  'scrubBytesPerSecond',
  'joinTimeoutMs',
] as const;

/**
 * Distributes the `limits` option to the components that enforce them. See `docs/reference/limits.md`.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT for an unknown name, so that a misspelled limit is not silently ignored
 */
export function resolvePeerLimits(
  given: Readonly<Record<string, number | undefined>> | undefined,
  choices: Pick<PeerOptions, (typeof choiceNames)[number] | 'memoryBytes'>,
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
  const { checkpointBytes } = limits;
  const memory = resolveMemory(choices.memoryBytes, memoryLimitBytes());
  return {
    node: completeNodeOptions({
      ...Object.fromEntries(choiceNames.map((name) => [name, choices[name]])),
      ...chosen(nodeNames),
    }),
    // A limit above the cluster's maximum is refused here, before anything is opened.
    kv: resolveKvLimits(chosen(kvNames)),
    history: historyLimitsOf(limits),
    scrub: {
      periodMs: limits['scrubPeriodMs'] ?? defaultScrubOptions.periodMs,
      bytesPerSecond: limits['scrubBytesPerSecond'] ?? defaultScrubOptions.bytesPerSecond,
    },
    checkpointBytes,
    memory,
    core: { maxUnappliedBytes: memoryShares(memory.memoryBytes, checkpointBytes).unappliedBytes },
  };
}

const unlimited: HistoryLimits = { revisions: Infinity, ms: Infinity, bytes: Infinity };

/**
 * Applies the `autoCompact` option to the history limits.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT, also for a history limit that would be ignored
 */
export function keptHistory({ autoCompact = true, limits }: PeerOptions, history: HistoryLimits): HistoryLimits {
  checkBoolean('autoCompact', autoCompact);
  if (autoCompact) return history;
  const ignored = ['historyRevisions', 'historyMs', 'historyBytes'].find((name) => limits?.[name] !== undefined);
  if (ignored !== undefined) throw invalid(`limits.${ignored}`, 'cannot be combined with autoCompact: false');
  return unlimited;
}
