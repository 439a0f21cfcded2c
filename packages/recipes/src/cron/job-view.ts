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

/** A job at one revision. */
export interface JobSnapshot {
  readonly revision: number;
  readonly state: Entry<string, JobState> | undefined;
  /** By key. */
  readonly participants: ReadonlyMap<string, Schedule & { readonly rank: number }>;
  /** The runs that a process holds. */
  readonly runs: readonly QueueEntry[];
}

export function snapshotOf(place: JobPlace, entries: State<unknown>): JobSnapshot {
  const participants = new Map<string, Schedule & { readonly rank: number }>();
  const runs: QueueEntry[] = [];
  for (const { key, value, createRevision } of entries.values()) {
    if (key.startsWith(place.runs.prefix)) runs.push({ key, revision: createRevision, ticket: value as Ticket });
    if (!key.startsWith(place.participants)) continue;
    const { expression, tz, rank = createRevision } = value as Participant;
    // A rank beyond its key's revision is from a history that was replaced.
    participants.set(key, { expression, tz, rank: Math.min(rank, createRevision) });
  }
  const state = entries.get(place.stateKey) as Entry<string, JobState> | undefined;
  return { revision: entries.revision, state, participants, runs };
}
