import { invariant } from '@coterie/errors';
import { releaseWithheld } from './answers.js';
import { nextConf } from './membership.js';
import type { ConfState, Index } from './messages.js';
import { maybeProposeLeave, releaseQuota } from './proposals.js';
import { maybeFinishReadRound } from './read-index.js';
import type { ConfChange } from './ready.js';
import { advanceCommit, offerToAll } from './replication.js';
import { stepDown } from './role-change.js';
import type { CoreState } from './state.js';
import { traceConf } from './trace.js';
import { abortTransferToNonVoter } from './transfer.js';

/** Bytes of entries kept although no member is known to need them: a new leader finds members slightly behind. */
const tailBytes = 64 * 1024;

/** Records that the state machine has applied up to `index`. Ignores a late report for entries before a snapshot. */
export function applied(s: CoreState, index: Index): void {
  const { log } = s;
  invariant(index <= log.handed, 'only what was handed out is applied', { index, handed: log.handed });
  if (index > log.applied) {
    releaseQuota(s, log.applied + 1, index);
    log.applyTo(index);
    releaseWithheld(s);
    if (s.config.memoryBytes !== undefined) evictApplied(s, s.config.memoryBytes);
  }
  maybeProposeLeave(s);
}

/**
 * Evicts applied entries from memory, except those that a replicating follower still needs. Other followers are served
 * from disk. Entries that are evicted early also stay in the young generation, where garbage collection is cheap.
 */
function evictApplied(s: CoreState, memoryBytes: number): void {
  let replicated = s.durability.index;
  if (s.role === 'leader') {
    for (const { flow, match } of s.members.all)
      if (flow.state === 'replicate') replicated = Math.min(replicated, match);
  }
  s.log.evict(tailBytes, replicated);
  s.log.evict(memoryBytes, s.durability.index);
}

/**
 * Activates a committed membership change.
 *
 * Every member must get the same result, and a committed change cannot be refused, so one that is invalid for the
 * current configuration is a no-op. One at or before `confIndex` is already part of the snapshot that this member
 * started from.
 */
export function applyConfChange(s: CoreState, change: ConfChange, at: Index): ConfState {
  const { members } = s;
  if (at <= s.confIndex) return members.conf;
  s.confIndex = at;
  const next = nextConf(members.conf, change);
  if (!next.ok) return members.conf;
  members.switchTo(next.conf, s.log.lastIndex);
  traceConf(s, change, next.conf, at);
  if (s.role !== 'leader') return members.conf;
  if (members.isVoter(s.id)) leadNewQuorum(s);
  // The change is committed, so the remaining voters can go on without this leader (thesis §4.2.2). Without the
  // option it leads until it is deposed, and commits with their acknowledgements alone.
  else if (s.config.stepDownOnRemoval) stepDown(s);
  return members.conf;
}

/**
 * Counts again what waits for a quorum, because no further response may come. Example: of voters 1 to 4, only 1 and 2
 * have an entry. It is committed as soon as 4 is removed.
 */
function leadNewQuorum(s: CoreState): void {
  // Either way, a new member gets its first probe.
  if (!advanceCommit(s)) offerToAll(s, 'unforced');
  maybeFinishReadRound(s);
  abortTransferToNonVoter(s);
}
