import { CoterieError } from '@coterie/errors';
import type { Entry, Kv } from '@coterie/kv';
import { Backoff } from '@coterie/system';
import { storeIsClosed } from '../kernel/errors.js';
import { pauseOf } from '../kernel/pacing.js';
import type { QueueEntry, Ticket } from '../kernel/queue.js';
import { readRange, type RangeState } from '../kernel/read-range.js';
import type { RecipeClock } from '../kernel/system-clock.js';
import { sleep } from '../kernel/waiting.js';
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

/** The job to follow. */
export interface FollowedJob {
  readonly kv: Kv<string, unknown>;
  readonly place: JobPlace;
  readonly clock: RecipeClock;
  readonly signal: AbortSignal;
}

/**
 * Reports a job at `revision` and after every later change, until the signal fires or the store closes. Revisions are
 * skipped only when the store no longer has them.
 */
export async function followJob(
  { kv, place, clock, signal }: FollowedJob,
  revision: number,
  onSnapshot: (snapshot: JobSnapshot) => void,
): Promise<void> {
  const ranges = [{ prefix: place.prefix }, { prefix: place.participants }];
  const backoff = new Backoff();
  let at: number | undefined = revision;
  while (!signal.aborted) {
    try {
      const entries = new Map<string, Entry<string, unknown>>();
      for (const range of ranges) {
        const read: RangeState<unknown> = await readRange(kv, range, { signal, revision: at });
        at ??= read.revision;
        for (const entry of read.entries) entries.set(entry.key, entry);
      }
      await pauseOf(kv);
      onSnapshot(snapshotOf(place, at!, entries));
      for await (const batch of kv.watch({ anyOf: ranges }, { fromRevision: at! + 1, signal })) {
        for (const { type, entry } of batch.events) {
          if (type === 'put') entries.set(entry.key, entry);
          else entries.delete(entry.key);
        }
        at = batch.revision;
        onSnapshot(snapshotOf(place, at, entries));
        backoff.reset();
      }
      return;
    } catch (error) {
      if (storeIsClosed(error)) return;
      if (!(error instanceof CoterieError && error.retryable)) at = undefined;
      await sleep(backoff.next(), clock, signal);
    }
  }
}

function snapshotOf(place: JobPlace, revision: number, entries: Map<string, Entry<string, unknown>>): JobSnapshot {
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
  return { revision, state, participants, runs };
}
