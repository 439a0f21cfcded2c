import type { Entry } from '@coterie/kv';
import type { QueueEntry, Ticket } from '../kernel/queue.js';
import type { State } from '../kernel/states.js';
import type { JobPlace } from './job-place.js';
import type { JobState, Schedule } from './job-state.js';

/** The value of a participant's key. */
export interface Participant extends Schedule {
  /** The revision of its `schedule()` call. Absent in the key that this call wrote, whose revision it is. */
  readonly rank?: number | undefined;
}

/** A participant's schedule. One that was set later has a higher rank. */
export type RankedSchedule = Schedule & { readonly rank: number };

/** A job at one revision. */
export interface JobSnapshot {
  readonly revision: number;
  readonly state: Entry<string, JobState> | undefined;
  /** By key. */
  readonly participants: ReadonlyMap<string, RankedSchedule>;
  /** The runs that a process holds. */
  readonly runs: readonly QueueEntry[];
}

export function snapshotOf(place: JobPlace, entries: State<unknown>): JobSnapshot {
  const participants = new Map<string, RankedSchedule>();
  const runs: QueueEntry[] = [];
  for (const entry of entries.values()) {
    const { key, value, createRevision } = entry;
    if (key.startsWith(place.runs.prefix)) runs.push({ key, revision: createRevision, ticket: value as Ticket });
    if (key.startsWith(place.participants)) participants.set(key, participantOf(entry));
  }
  const state = entries.get(place.stateKey) as Entry<string, JobState> | undefined;
  return { revision: entries.revision, state, participants, runs };
}

export function participantOf(entry: Pick<Entry<string, unknown>, 'value' | 'createRevision'>): RankedSchedule {
  const { expression, tz, zone, rank = entry.createRevision } = entry.value as Participant;
  // A rank beyond its key's revision is from a history that was replaced.
  return { expression, tz, zone, rank: Math.min(rank, entry.createRevision) };
}

/**
 * Chooses the time zone of a schedule without `tz`: the newest `tz` of a participant, or else the newest participant's
 * own zone. But the stored zone stays while a participant has it, so that restarts in a mixed fleet do not move runs.
 */
export function commonZone(stored: string | undefined, participants: Iterable<RankedSchedule>): string | undefined {
  const newestFirst = [...participants].sort((a, b) => b.rank - a.rank);
  const configured = newestFirst.find(({ tz }) => tz !== undefined)?.tz;
  const zones = newestFirst.flatMap(({ zone }) => zone ?? []);
  return configured ?? zones.find((zone) => zone === stored) ?? zones[0];
}
