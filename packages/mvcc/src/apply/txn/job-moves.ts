/*
 * From feature level 8, a leased key is a job only if it descends from one (ADR 0008). An enqueuing put or a claim
 * makes a job. It stays one when a revision rewrites it, or deletes it and puts a key with its queue and id. Workers
 * need no special operation for that, so the rule also covers the jobs that those of 0.4.0 have stored.
 */
import { type BinaryKey, parseJobKey, returnedKey } from '@coterie/kv/commands';
import type { KeyEvent, RevisionEvents } from '@coterie/store';
import type { LeaseView } from './execution.js';

/**
 * The keys of an uncommitted revision that must return to their queue when their lease ends.
 *
 * @param made the keys that its enqueuing puts and claims write
 */
export function leasedJobs(
  { events }: RevisionEvents,
  made: ReadonlySet<BinaryKey> | undefined,
  leases: LeaseView,
): ReadonlySet<BinaryKey> | undefined {
  let jobs: Set<BinaryKey> | undefined;
  let former: ReturnType<typeof formerKeys> | undefined;
  for (const { key, after } of events) {
    if (after === undefined || after.lease === 0 || returnedKey(key) === undefined) continue;
    if (made?.has(key) === true || (former ??= formerKeys(events, leases)).has(identity(key)))
      (jobs ??= new Set()).add(key);
  }
  return jobs;
}

/**
 * An uncommitted revision as if its leased jobs had kept their keys, which is how quotas judge it. A worker cannot
 * take another job until it has returned this one, so a full `waiting/` would otherwise never drain.
 */
export function withJobsUnmoved({ revision, events }: RevisionEvents, leases: LeaseView): RevisionEvents {
  const deletes = events.filter(({ after }) => after === undefined);
  const former = formerKeys(deletes, leases);
  const unmoved = (event: KeyEvent): KeyEvent => {
    const key = former.get(identity(event.key)) ?? event.key;
    // A job moves to one key. Further ones are copies.
    former.delete(identity(event.key));
    return { ...event, key };
  };
  return { revision, events: events.map((event) => (event.before === undefined ? unmoved(event) : event)) };
}

/** The keys of the leased jobs that these events rewrite or delete, by identity. */
function formerKeys(events: readonly KeyEvent[], leases: LeaseView): Map<string | undefined, BinaryKey> {
  const jobs = events.filter(({ key, before }) => before !== undefined && leases.isJob(before.lease, key));
  return new Map(jobs.map(({ key }) => [identity(key), key]));
}

/** The parts of a job's key that no move changes. */
function identity(key: BinaryKey): string | undefined {
  const job = parseJobKey(key);
  return job && job.queue + job.id;
}
