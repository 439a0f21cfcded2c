import type { Cell } from '../commit/measure-row.js';
import { labelOf } from '../report/tables.js';

/** One row of the suites `cluster` and `overview`. */
export interface ClusterCell extends Cell {
  readonly members: number;
  /** The length of a round, if the default is too short. */
  readonly seconds?: number;
  /** The warm-up, if the default is too short. */
  readonly warmUpSeconds?: number;
  /** Also measured by `overview`, and through the etcd gateway. */
  readonly main?: boolean;
}

const base = { members: 3, clients: 64, keys: 100_000, valueBytes: 256 };
/** Fresh clusters with few keys, which start quickly. */
const small = { ...base, keys: 1_000 };
/** Six times what the record cache holds. */
const large = { ...base, keys: 1_000_000, seconds: 4 };
const oneHost = { ...base, members: 1, seconds: 4 };
/** An open loop drops and counts the arrivals beyond this many puts in flight. */
const inFlightMax = 4_000;
/** Long enough for the 200,000 puts between two checkpoints. A round without one would flatter Coterie. */
const checkpointSeconds = 12;
/** For cases with only a few operations per second. */
const slowSeconds = 3;
/** Old reads fill a cache and may meet the checkpoint of their history, which would dominate a short round. */
const oldSeconds = 4;
const old = { ...base, seconds: oldSeconds, later: { overwrites: 50_000, unrelated: 0 } };
/** Ten times the later changes. The additional ones go to keys that are not read. */
const older = { ...old, later: { overwrites: 50_000, unrelated: 450_000 } };
/** Random gets reach a steady rate only when most keys have been read once. A range reads 100 at a time. */
const oldGets = { workload: 'get-old', warmUpSeconds: 15 } as const;

/**
 * In the order of measurement. Consecutive cells with the same `members` and `keys` share a cluster, so the cells that
 * leave a backlog come last in their group. Each old read has its own cluster, which never compacts.
 */
export const cells: readonly ClusterCell[] = [
  { ...base, case: 'put', seconds: checkpointSeconds, main: true },
  { ...base, case: 'put', clients: 1_000, seconds: checkpointSeconds, main: true },
  { ...base, case: 'mixed', workload: 'mixed', main: true },
  { ...base, case: 'get', workload: 'get', main: true },
  { ...base, case: 'get', workload: 'get', clients: 1 },
  { ...base, case: 'get-lease', workload: 'get-lease' },
  { ...base, case: 'get-serializable', workload: 'get-serializable' },
  { ...base, case: 'range', workload: 'range' },
  { ...base, case: 'range-random', workload: 'range-random', seconds: slowSeconds },
  { ...base, case: 'put', clients: 1, main: true },
  { ...base, case: 'cas', workload: 'cas' },
  { ...base, case: 'cas-hot', workload: 'cas-hot', seconds: slowSeconds },
  { ...base, case: 'keep-alive', workload: 'keep-alive' },
  ...[2_000, 6_000, 12_000, 20_000].map((perSecond) => ({ ...base, case: 'open', clients: inFlightMax, perSecond })),
  ...[1, 100, 10_000].map(
    (watchers) =>
      ({ ...base, case: 'watch', workload: 'watch', clients: 1, watchers, main: watchers === 100 }) as const,
  ),
  { ...old, ...oldGets, case: 'get-old' },
  { ...old, case: 'range-old', workload: 'range-old' },
  { ...old, case: 'get-old-hot', workload: 'get-old-hot', later: { overwrites: 100_000, unrelated: 0 } },
  // Twice the keys would exceed the record cache, which slows every get, whatever its revision.
  { ...older, ...oldGets, case: 'get-older', later: { ...older.later, unrelatedKeys: 10_000 } },
  { ...older, case: 'range-older', workload: 'range-old' },
  { ...small, case: 'members' },
  ...[16, 4 << 10, 256 << 10].map((valueBytes) => ({ ...small, case: 'values', valueBytes })),
  ...[1, 5].map((members) => ({ ...small, case: 'members', members })),
  // Puts come first, so that the reads meet tables that random writes have left, and not those of a bulk load.
  ...[64, 1_000].map((clients) => ({ ...large, case: 'put-large', clients, seconds: 2 * checkpointSeconds })),
  { ...large, case: 'get-large', workload: 'get' },
  { ...large, case: 'range-large', workload: 'range-random' },
  { ...oneHost, case: 'host-put', seconds: checkpointSeconds },
  { ...oneHost, case: 'host-get', workload: 'get' },
  { ...oneHost, case: 'host-lock', workload: 'lock' },
];

const spread = { ...base, spread: true, seconds: 3 };

/** The suite `network`: each member has a third of the clients. */
export const networkCells: readonly ClusterCell[] = [
  { ...spread, case: 'spread-put', clients: 192, seconds: 8 },
  { ...spread, case: 'spread-put', clients: 3 },
  ...[192, 3].map((clients) => ({ ...spread, case: 'spread-get', workload: 'get', clients }) as const),
  { ...spread, case: 'spread-lock', workload: 'lock-hot', clients: 3 },
];

/** Whether a system can run a cell at all. */
export function supports(system: string, cell: Cell): boolean {
  if (cell.spread === true) return true;
  const ofOneHost = ['coterie-host', 'coterie-worker', 'redis'].includes(system);
  if (cell.case.startsWith('host-')) return ofOneHost || system === 'coterie';
  if (ofOneHost) return false;
  if (system === 'coterie-budget') return cell.case.endsWith('-large');
  if (system === 'floor') return cell.case === 'put';
  // A user's cluster may compact the revision that an old read needs.
  if (system === 'urls') return cell.case !== 'members' && cell.later === undefined && !cell.case.endsWith('-large');
  if (cell.later?.unrelated === older.later.unrelated) return system === 'coterie';
  // etcd's API has no such consistency level.
  return cell.case !== 'get-lease' || system === 'coterie' || system === 'coterie-remote';
}

/** Replaces the client counts of the closed loops. A watch has one writer. */
export function withClients(chosen: readonly ClusterCell[], counts: readonly number[]): ClusterCell[] {
  const all = chosen.flatMap((cell) =>
    cell.case === 'watch' || cell.case === 'open' ? [cell] : counts.map((clients) => ({ ...cell, clients })),
  );
  return all.filter((cell, i) => all.findIndex((other) => labelOf(other) === labelOf(cell)) === i);
}

/** Splits cells into the groups that share a cluster. */
export function groupsOf(chosen: readonly ClusterCell[]): ClusterCell[][] {
  const groups: ClusterCell[][] = [];
  for (const cell of chosen) {
    const last = groups.at(-1);
    const shares = cell.later === undefined && last?.[0]?.later === undefined;
    if (shares && last?.[0]?.members === cell.members && last[0].keys === cell.keys) last.push(cell);
    else groups.push([cell]);
  }
  return groups;
}
