import { decodeConfChange } from './conf-change.js';
import type { RaftLog } from './log.js';
import type { Members } from './members.js';
import { nextConf } from './membership.js';
import type { ConfState, Index, NodeId, Term } from './messages.js';
import type { ConfChange, Role } from './ready.js';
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
 * Where the specification stands while the core is elsewhere.
 *
 * It knows no pre-votes, so nothing in it explains a term that was learned by one: it gets there with the next message
 * of that term, or by campaigns that nobody heard. And what is committed when a member starts counts in it already,
 * though the state machine has yet to apply it.
 */
export interface TraceView {
  term: Term;
  /** In `term`, as it was last told. */
  vote: NodeId;
  /** Of the last message that was told as received. */
  heard: Term;
  /** The configuration until the entry `confThrough` is applied. */
  conf: ConfState;
  confThrough: Index;
  /** Changes up to here were told in an earlier life. */
  readonly toldThrough: Index;
  /** Of a founder that starts for the first time: the configurations that its log begins with. */
  readonly founding: readonly ConfState[];
}

/** Where the specification has a member that starts. */
export function viewOf({ log, members, term, vote }: TracedState): TraceView {
  const steps: ConfState[] = [];
  let { conf } = members;
  let confThrough = 0;
  for (let index = log.applied + 1; index <= log.commit; index++) {
    const entry = log.entryAt(index);
    if (entry?.kind !== 'conf') continue;
    const next = nextConf(conf, resolved(decodeConfChange(entry.data).change, index));
    if (!next.ok) continue;
    ({ conf } = next);
    steps.push(conf);
    confThrough = index;
  }
  // Nothing but the founding is in its log, and it has not voted yet.
  const founds = log.applied === 0 && vote === 0 && steps.length === log.lastIndex;
  return {
    term,
    vote,
    heard: 0,
    conf,
    confThrough,
    toldThrough: founds ? 0 : confThrough,
    founding: founds ? steps : [],
  };
}

/** With ids in the place of 0, which stands for the index of the entry. */
export function resolved(change: ConfChange, index: Index): ConfChange {
  return { ...change, steps: change.steps.map((step) => (step.id === 0 ? { ...step, id: index } : step)) };
}
