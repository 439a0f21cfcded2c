import { acknowledge, acknowledgeOrWithhold, rejectAppend } from './answers.js';
import type { Message, NodeId } from './messages.js';
import { isPromised, promise } from './lease.js';
import { dropReads } from './read-index.js';
import type { CoreState } from './state.js';

type Append = Message & { readonly type: 'append' };
type Heartbeat = Message & { readonly type: 'heartbeat' };

/** Records a message from the leader of the current term. */
export function hearLeader(s: CoreState, from: NodeId): void {
  s.electionElapsed = 0;
  s.leader = from;
}

/** Treats the leader as gone, so that this member stops rejecting other candidates. A lease promise prevents it. */
export function forgetLeader(s: CoreState): void {
  if (s.role !== 'follower' || s.leader === 0 || isPromised(s)) return;
  s.leader = 0;
  dropReads(s);
}

/** Appends the leader's entries, or rejects them with a hint of where the logs may match. */
export function onAppend(s: CoreState, message: Append): void {
  const { log } = s;
  const { prevIndex, prevTerm, entries } = message;
  s.heardCommit = Math.max(s.heardCommit, message.commit);
  // Committed entries are equal everywhere and need no comparison. An old message must not truncate them.
  if (prevIndex < log.commit) {
    acknowledge(s, message.from, log.commit);
    return;
  }
  if (!log.matches(prevIndex, prevTerm)) {
    rejectAppend(s, message.from, prevIndex, log.lastPossibleMatch(prevIndex, prevTerm));
    return;
  }
  let from = 0;
  while (from < entries.length && log.matches(prevIndex + 1 + from, entries[from]?.term ?? 0)) from++;
  // Write only conflicting or missing entries: a late, shorter append must not truncate newer ones (Raft §5.3).
  if (from < entries.length) {
    const first = prevIndex + 1 + from;
    if (first <= log.lastIndex) s.durability.truncated(first);
    log.append(entries, from);
  }
  const duplicate = entries.length > 0 && from === entries.length;
  const last = prevIndex + entries.length;
  // Entries after `last` may not be the leader's, whatever its commit index is (copycat #265, ra #508).
  log.raiseCommit(Math.min(message.commit, last));
  // A leader that resends entries does not know our position, and would keep resending until it gets a response.
  if (duplicate) acknowledge(s, message.from, last);
  else acknowledgeOrWithhold(s, message.from, last);
}

export function onHeartbeat(s: CoreState, message: Heartbeat): void {
  // A leader's commit index is capped at our match index. If our log is shorter, the disk has lost acknowledged
  // entries, so commit nothing.
  if (message.commit <= s.log.lastIndex) s.log.raiseCommit(message.commit);
  // An unfit member reports no priority, so that the leader does not keep trying to transfer to it.
  const priority = s.fit ? (s.config.leaderPriority ?? 0) : 0;
  s.send({
    type: 'heartbeatResponse',
    group: s.config.group,
    from: s.id,
    to: message.from,
    term: s.term,
    context: message.context,
    ...promise(s),
    ...(priority > 0 ? { priority } : {}),
  });
}
