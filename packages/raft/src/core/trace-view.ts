import { decodeConfChange, resolveIds } from './conf-change.js';
import type { RaftLog } from './log.js';
import type { Members } from './members.js';
import { nextConf } from './membership.js';
import type { ConfState, Index, NodeId, Term } from './messages.js';
import type { Role } from './ready.js';
import type { Trace } from './trace-event.js';

/** The part of the core's state that tracing reads. */
export interface TracedState {
  readonly id: NodeId;
  readonly term: Term;
  readonly vote: NodeId;
  readonly role: Role;
  readonly log: RaftLog;
  readonly members: Members;
  readonly confIndex: Index;
  readonly trace: Trace | undefined;
  readonly view: TraceView | undefined;
}

/**
 * The specification's state, where it differs from the core's.
 *
 * The specification has no pre-votes, so it cannot explain a term learned from one. It reaches that term with the next
 * message of the term, or by campaigns whose messages are lost. It also treats changes that are committed at startup as
 * active, although the state machine has yet to apply them.
 */
export interface TraceView {
  term: Term;
  /** The last traced vote in `term`. */
  vote: NodeId;
  /** The term of the last message traced as received. */
  heard: Term;
  /** The configuration until the entry `confThrough` is applied. */
  conf: ConfState;
  confThrough: Index;
  /** Changes up to this index were traced by an earlier process. */
  readonly tracedThrough: Index;
  /** On the first start of a bootstrapping member: the configurations that its log begins with. */
  readonly founding: readonly ConfState[];
}

/** The specification's state of a starting member. */
export function viewOf({ log, members, term, vote }: TracedState): TraceView {
  const steps: ConfState[] = [];
  let { conf } = members;
  let confThrough = 0;
  for (let index = log.applied + 1; index <= log.commit; index++) {
    const entry = log.entryAt(index);
    if (entry?.kind !== 'conf') continue;
    const next = nextConf(conf, resolveIds(decodeConfChange(entry.data).change, index));
    if (!next.ok) continue;
    ({ conf } = next);
    steps.push(conf);
    confThrough = index;
  }
  // The log has only the bootstrap entries, and the member has not voted yet.
  const bootstraps = log.applied === 0 && vote === 0 && steps.length === log.lastIndex;
  return {
    term,
    vote,
    heard: 0,
    conf,
    confThrough,
    tracedThrough: bootstraps ? 0 : confThrough,
    founding: bootstraps ? steps : [],
  };
}
