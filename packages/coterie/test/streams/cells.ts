export const handles = ['store', 'peer', 'thread', 'client', 'shared peer', 'gateway'] as const;
export const interruptions = ['close', 'takeover', 'compaction', 'snapshot install', 'lost connection'] as const;
export const reads = [
  'iterate',
  'iterate the past in reverse',
  'history',
  'history of an uncached key',
  'initial state',
  'initial state after a reconnect',
  'backup',
] as const;

/**
 * When a paused read continues: as the interruption begins, at its critical moment, or after it. A read that is
 * `repeated` starts again and again on a slow disk, so the interruption also hits the middle of a page.
 */
export const timings = ['before', 'midway', 'after', 'repeated'] as const;

export type Handle = (typeof handles)[number];
export type Interruption = (typeof interruptions)[number];
export type ReadName = (typeof reads)[number];
export type Timing = (typeof timings)[number];

export interface Cell {
  readonly handle: Handle;
  readonly interruption: Interruption;
  readonly read: ReadName;
}

/** The only cells that are left out. */
const notApplicable: readonly (readonly [readonly Handle[], readonly (Interruption | ReadName)[], why: string])[] = [
  [['store'], ['snapshot install', 'lost connection'], 'a store has no network'],
  [['store', 'peer', 'thread'], ['takeover'], 'the handle ends with its engine, which is a close'],
  [['store', 'peer', 'thread'], ['initial state after a reconnect'], 'the handle reads without a connection'],
  [['gateway'], ['initial state', 'initial state after a reconnect'], "etcd's watch has no initial state"],
  [['gateway'], ['history of an uncached key'], "etcd's history is a watch, which does not read the key"],
];

const cells: readonly Cell[] = handles
  .flatMap((handle) => interruptions.flatMap((interruption) => reads.map((read) => ({ handle, interruption, read }))))
  .filter(({ handle, interruption, read }) =>
    notApplicable.every(([of, what]) => !of.includes(handle) || !(what.includes(interruption) || what.includes(read))),
  );

export function cellsOf(handle: Handle, interruption: Interruption): Cell[] {
  return cells.filter((cell) => cell.handle === handle && cell.interruption === interruption);
}

/** Whether an error is a fault too. Otherwise a product that fails every read would pass. */
export function mustComplete({ handle, interruption, read }: Cell): boolean {
  if (interruption === 'snapshot install') return true;
  if (interruption === 'close' || handle === 'gateway') return false;
  if (interruption === 'compaction') return read !== 'iterate the past in reverse' && !read.endsWith('reconnect');
  // A backup does not fail over (docs/operations/backup.md).
  return !((handle === 'client' || handle === 'shared peer') && read === 'backup');
}

/** Whether a read that pauses early cannot survive. If it does, it was buffered, and the cell has tested nothing. */
export function mustBreak({ handle, interruption, read }: Cell): boolean {
  if (read === 'history of an uncached key') return false;
  const losesConnection = interruption === 'takeover' || interruption === 'lost connection';
  // A client's backup has its own connection, which outlives the client.
  if (handle === 'client' && read === 'backup') return losesConnection;
  const cannotResume = handle === 'gateway' || (handle === 'shared peer' && read === 'backup');
  return interruption === 'close' || (cannotResume && losesConnection);
}
