import type { Cell } from '../commit/measure-row.js';
import { ownName } from '../method/other-build.js';
import type { RowNeeds } from '../method/plan.js';
import { labelOf } from '../report/tables.js';

/** One row of the suites `cluster` and `overview`. */
export interface ClusterCell extends Cell, Partial<RowNeeds> {
  readonly members: number;
  /** The row lasts for a whole checkpoint interval. Without a checkpoint, it would flatter Coterie. */
  readonly checkpoint?: boolean;
  /** Also measured by `overview`, and through the etcd gateway. */
  readonly main?: boolean;
}

const base = { members: 3, clients: 64, keys: 100_000, valueBytes: 256 };
/** Fresh clusters with few keys, which start quickly. */
const small = { ...base, keys: 1_000 };
/** Six times what the record cache holds. */
const large = { ...base, keys: 1_000_000 };
const oneHost = { ...base, members: 1 };
/** An open loop drops and counts the arrivals beyond this many puts in flight. */
const inFlightMax = 4_000;
/** Each has its own cluster, whose few keys leave the code cold. */
const cold = { ...small, clients: 1, cold: 1_000, warmUp: 0 };
/** A range reads 100 keys, and fills the caches within this many calls. */
const ranges = { warmUp: 7_000 };
const open = { ...base, case: 'open', clients: inFlightMax, warmUp: 4_000, longTurns: true };
const watch = { ...base, case: 'watch', workload: 'watch', clients: 1 } as const;
const old = { ...base, later: { overwrites: 50_000, unrelated: 0 } };
/** Ten times the later changes. The additional ones go to keys that are not read. */
const older = { ...old, later: { overwrites: 50_000, unrelated: 450_000 } };
/** Random gets reach a steady rate only when most keys have been read once. A range reads 100 at a time. */
const oldGets = { workload: 'get-old', warmUp: 200_000 } as const;

/**
 * In the order of measurement. Consecutive cells with the same `members` and `keys` share a cluster. Each old read has
 * its own cluster, which never compacts. Cells with expensive operations have a shorter warm-up.
 */
export const cells: readonly ClusterCell[] = [
  { ...cold, case: 'cold-put', main: true },
  { ...cold, case: 'cold-get', workload: 'get' },
  { ...base, case: 'put', clients: 1, main: true },
  { ...base, case: 'put', checkpoint: true, main: true },
  { ...base, case: 'put', clients: 1_000, checkpoint: true, main: true },
  { ...base, case: 'get', workload: 'get', clients: 1 },
  { ...base, case: 'get', workload: 'get', main: true },
  { ...base, case: 'get-lease', workload: 'get-lease' },
  { ...base, case: 'get-serializable', workload: 'get-serializable' },
  { ...base, ...ranges, case: 'range', workload: 'range' },
  { ...base, ...ranges, case: 'range-random', workload: 'range-random' },
  { ...base, case: 'mixed', workload: 'mixed', main: true },
  { ...base, case: 'cas', workload: 'cas', warmUp: 10_000 },
  { ...base, case: 'cas-hot', workload: 'cas-hot', warmUp: 300, longTurns: true },
  { ...base, case: 'keep-alive', workload: 'keep-alive' },
  ...[2_000, 6_000, 12_000, 20_000].map((perSecond) => ({ ...open, perSecond })),
  { ...watch, watchers: 1 },
  { ...watch, watchers: 100, warmUp: 500, main: true },
  { ...watch, watchers: 10_000, warmUp: 10 },
  { ...old, ...oldGets, case: 'get-old' },
  { ...old, ...ranges, case: 'range-old', workload: 'range-old' },
  { ...old, case: 'get-old-hot', workload: 'get-old-hot', later: { overwrites: 100_000, unrelated: 0 } },
  // Twice the keys would exceed the record cache, which slows every get, whatever its revision.
  { ...older, ...oldGets, case: 'get-older', later: { ...older.later, unrelatedKeys: 10_000 } },
  { ...older, ...ranges, case: 'range-older', workload: 'range-old' },
  { ...small, case: 'members' },
  { ...small, case: 'values', valueBytes: 16 },
  { ...small, case: 'values', valueBytes: 4 << 10, warmUp: 5_000 },
  { ...small, case: 'values', valueBytes: 256 << 10, warmUp: 200, longTurns: true },
  ...[1, 5].map((members) => ({ ...small, case: 'members', members })),
  // Puts come first, so that the reads meet tables that random writes have left, and not those of a bulk load.
  ...[64, 1_000].map((clients) => ({ ...large, case: 'put-large', clients, checkpoint: true })),
  { ...large, case: 'get-large', workload: 'get' },
  { ...large, ...ranges, case: 'range-large', workload: 'range-random' },
  { ...oneHost, case: 'host-put', checkpoint: true },
  { ...oneHost, case: 'host-get', workload: 'get' },
  { ...oneHost, case: 'host-lock', workload: 'lock' },
];

const spread = { ...base, spread: true };

/** The suite `network`: each member has a third of the clients. */
export const networkCells: readonly ClusterCell[] = [
  { ...spread, case: 'spread-put', clients: 3 },
  { ...spread, case: 'spread-put', clients: 192, checkpoint: true },
  ...[3, 192].map((clients) => ({ ...spread, case: 'spread-get', workload: 'get', clients }) as const),
  { ...spread, case: 'spread-lock', workload: 'lock-hot', clients: 3, warmUp: 500 },
];

/** Whether a system can run a cell at all. */
export function supports(name: string, cell: ClusterCell): boolean {
  const system = ownName(name);
  if (cell.spread === true) return true;
  const ofOneHost = ['coterie-host', 'coterie-worker', 'redis'].includes(system);
  if (cell.case.startsWith('host-')) return ofOneHost || system === 'coterie';
  if (ofOneHost) return false;
  if (system === 'coterie-budget') return cell.case.endsWith('-large');
  if (system === 'floor') return cell.case === 'put';
  // A user's cluster is not fresh.
  if (system === 'urls' && cell.cold !== undefined) return false;
  // A user's cluster may compact the revision that an old read needs.
  if (system === 'urls') return cell.case !== 'members' && cell.later === undefined && !cell.case.endsWith('-large');
  if (cell.later?.unrelated === older.later.unrelated) return system === 'coterie';
  // etcd's API has no such consistency level.
  return cell.case !== 'get-lease' || system === 'coterie' || system === 'coterie-remote';
}

/** Replaces the client counts of the closed loops. A watch has one writer. */
export function withClients(chosen: readonly ClusterCell[], counts: readonly number[]): ClusterCell[] {
  const all = chosen.flatMap((cell) => {
    if (cell.case === 'watch' || cell.case === 'open') return [cell];
    const hasCheckpoint = chosen.some((other) => other.case === cell.case && other.checkpoint === true);
    // Fewer clients would need many minutes to reach a checkpoint.
    return counts.map((clients) => ({ ...cell, clients, checkpoint: hasCheckpoint && clients >= base.clients }));
  });
  return all.filter((cell, i) => all.findIndex((other) => labelOf(other) === labelOf(cell)) === i);
}

/** Splits cells into the groups that share a cluster. */
export function groupsOf(chosen: readonly ClusterCell[]): ClusterCell[][] {
  const groups: ClusterCell[][] = [];
  for (const cell of chosen) {
    const last = groups.at(-1);
    const shares = [cell, last?.[0]].every((each) => each?.later === undefined && each?.cold === undefined);
    if (shares && last?.[0]?.members === cell.members && last[0].keys === cell.keys) last.push(cell);
    else groups.push([cell]);
  }
  return groups;
}
