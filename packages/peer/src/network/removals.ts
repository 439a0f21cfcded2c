import type { NodeId } from '@coterie/raft';

/** The fields of a member's record that an operator's calls have set. */
export interface Assignment {
  readonly wanted?: 'voter' | 'learner' | 'demoted' | undefined;
  /** It applies while the member advertises `advertised`. */
  readonly url?: string | undefined;
  readonly advertised?: string | undefined;
}

/**
 * The names that were removed on request, with `members.remove` or `leave`. Their members must never come back. Any
 * other member that is missing from the configuration was dropped automatically, and may rejoin under a new id.
 */
export interface Removals {
  /** A name and the log index of its removal, oldest first. Member ids are log indexes, so later members are exempt. */
  readonly names: readonly (readonly [name: string, index: number])[];
  /** The index of the newest removal that `names` has lost. A missing member up to it may have been removed. */
  readonly horizon: number;
  /** The newest dropped id of each name, oldest first. Only these members may rejoin if their ids precede `horizon`. */
  readonly dropped?: readonly (readonly [name: string, id: NodeId, assigned?: Assignment])[] | undefined;
}

const noRemovals: Removals = { names: [], horizon: 0 };

/** The number of removed names that are kept, and of dropped ones, besides those of the founders. */
const namesMax = 128;

/** The current removals. Each change writes them to one record, so the newest record with removals has them. */
export function removalsOf(
  records: readonly { rev?: number | undefined; removals?: Removals | undefined }[],
): Removals {
  const holders = records.filter(({ removals }) => removals !== undefined);
  return holders.sort((a, b) => (b.rev ?? 0) - (a.rev ?? 0))[0]?.removals ?? noRemovals;
}

/** @param founders their removals are kept for ever, because static lists keep naming them */
export function withRemoval(removals: Removals, name: string, index: number, founders: readonly string[]): Removals {
  const names = [...removals.names.filter(([each]) => each !== name), [name, index] as const];
  const others = names.filter(([each]) => !founders.includes(each));
  const dropped = removals.dropped?.filter(([each]) => each !== name);
  if (others.length <= namesMax) return { names, horizon: removals.horizon, dropped };
  const oldest = others[0]!;
  return { names: names.filter((each) => each !== oldest), horizon: oldest[1], dropped };
}

/** Records that a member leaves the configuration without a request, so that it may rejoin. */
export function withDrop(
  removals: Removals,
  { name, id }: { readonly name: string; readonly id: NodeId },
  assigned: Assignment = {},
  founders: readonly string[] = [],
): Removals {
  const { dropped = [] } = removals;
  const newest = Math.max(id, dropped.find(([each]) => each === name)?.[1] ?? 0);
  const entry = Object.keys(assigned).length === 0 ? ([name, newest] as const) : ([name, newest, assigned] as const);
  const all = [...dropped.filter(([each]) => each !== name), entry];
  const forgotten = all.filter(([each]) => !founders.includes(each)).slice(0, -namesMax);
  return { ...removals, dropped: all.filter((each) => !forgotten.includes(each)) };
}

/** Whether a member that is missing from the configuration was removed on request. */
export function wasRemoved({ names, horizon, dropped = [] }: Removals, name: string, id: NodeId): boolean {
  const covers = ([each, index]: readonly [string, number, unknown?]): boolean => each === name && id <= index;
  return names.some(covers) || (id <= horizon && !dropped.some(covers));
}
