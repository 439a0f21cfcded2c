import { invariant } from '@coterie/errors';
import { releaseAnswer } from './answers.js';
import { nextConf } from './membership.js';
import type { ConfState, Index } from './messages.js';
import { maybeProposeLeave, releaseQuota } from './proposals.js';
import { maybeFinishReadRound } from './read-index.js';
import type { ConfChange } from './ready.js';
import { broadcastAppend, maybeCommit, sendAppend } from './replication.js';
import { becomeFollower } from './roles.js';
import type { CoreState } from './state.js';
import { traceConf } from './trace.js';
import { abortTransferToNonVoter } from './transfer.js';

/** Of entries that nobody is known to lack: a new leader finds members that are a moment behind. */
const tailBytes = 64 * 1024;

/** The state machine has applied everything up to `index`. Late news of entries before a snapshot are no news. */
export function applied(s: CoreState, index: Index): void {
  const { log } = s;
  invariant(index <= log.handed, 'only what was handed out is applied', { index, handed: log.handed });
  if (index > log.applied) {
    releaseQuota(s, log.applied + 1, index);
    log.applyTo(index);
    releaseAnswer(s);
    if (s.config.memoryBytes !== undefined) shorten(s, s.config.memoryBytes);
  }
  maybeProposeLeave(s);
}

/**
 * Applied entries are only ever sent again, so they stay for members that follow this leader and lack them. Whoever is
 * away is served from the disk. Entries that go at once also die young, which costs a garbage collector nothing.
 */
function shorten(s: CoreState, memoryBytes: number): void {
  let unwanted = s.durability.index;
  if (s.role === 'leader') {
    for (const { state, match } of s.members.all) if (state === 'replicate') unwanted = Math.min(unwanted, match);
  }
  s.log.shorten(tailBytes, unwanted);
  s.log.shorten(memoryBytes, s.durability.index);
}

/**
 * Puts a committed membership change in force.
 *
 * It must come to the same on every member and can never be refused any more, so a change that makes no sense on top of
 * the present configuration changes nothing. One at or before `confIndex` is in force already, by the snapshot that
 * this member started from.
 */
export function applyConfChange(s: CoreState, change: ConfChange, at: Index): ConfState {
  const { members } = s;
  if (at <= s.confIndex) return members.conf;
  s.confIndex = at;
  const next = nextConf(members.conf, change);
  if (!next.ok) return members.conf;
  members.switchTo(next.conf, s.log.lastIndex);
  traceConf(s, change, next.conf, at);
  if (s.role === 'leader') leadOn(s);
  return members.conf;
}

/** What a leader does about a new configuration. */
function leadOn(s: CoreState): void {
  const self = s.members.get(s.id);
  if (self === undefined || self.learner) {
    // It may still commit with the votes of others; without the option it does so until it is deposed.
    if (s.config.stepDownOnRemoval) becomeFollower(s, s.term, 0);
    return;
  }
  if (maybeCommit(s)) {
    // Fewer voters may make entries committed at once.
    broadcastAppend(s);
  } else {
    // New members need not wait for the next heartbeat.
    for (const progress of s.members.all) if (progress.id !== s.id) sendAppend(s, progress, false);
  }
  maybeFinishReadRound(s);
  abortTransferToNonVoter(s);
}
