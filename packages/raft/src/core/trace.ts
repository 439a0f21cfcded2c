import { decodeConfChange, resolveIds } from './conf-change.js';
import type { ConfState, Entry, Index, Message, NodeId, SnapshotMeta } from './messages.js';
import type { ConfChange, Role } from './ready.js';
import type { TraceConfChange, TraceEvent, TraceMessage, TraceName } from './trace-event.js';
import type { TracedState } from './trace-view.js';

interface Details {
  readonly msg?: TraceMessage;
  readonly prop?: { readonly match?: number; readonly next?: number; readonly cc?: Partial<TraceConfChange> };
}
type Side = 'Send' | 'Receive';

/** A larger jump of the term cannot come from campaigns, and leaves the trace inconsistent. */
const campaignsMax = 1000;

// The specification has neither pre-votes nor reads, so those messages are not traced.
const requests = {
  append: ['AppendEntriesRequest', 'MsgApp'],
  heartbeat: ['AppendEntriesRequest', 'MsgHeartbeat'],
  appendResponse: ['AppendEntriesResponse', 'MsgAppResp'],
  heartbeatResponse: ['AppendEntriesResponse', 'MsgHeartbeatResp'],
  vote: ['RequestVoteRequest', 'MsgVote'],
  voteResponse: ['RequestVoteResponse', 'MsgVoteResp'],
} as const;

// A pre-candidate has neither a new term nor a vote: to the specification it is a follower.
const roles = {
  follower: 'StateFollower',
  preCandidate: 'StateFollower',
  candidate: 'StateCandidate',
  leader: 'StateLeader',
} as const;

const actions = { addVoter: 'AddNewServer', addLearner: 'AddLearner', remove: 'RemoveServer' } as const;

/** Emits an event if tracing is on. The functions below build `details` only in that case. */
export function trace(s: TracedState, name: TraceName, details?: Details): void {
  const { view } = s;
  if (s.trace === undefined || view === undefined) return;
  if (view.term === s.term) view.vote = s.vote;
  const conf = s.confIndex < view.confThrough ? view.conf : s.members.conf;
  const cc = details?.prop?.cc;
  s.trace({
    name,
    nid: String(s.id),
    state: { term: view.term, vote: String(view.vote), commit: s.log.commit },
    role: roles[s.role],
    log: s.log.lastIndex,
    conf: [ids(conf.voters), ids(conf.votersOutgoing)],
    ...(details as Pick<TraceEvent, 'msg' | 'prop'> | undefined),
    ...(cc === undefined ? {} : { cc: { changes: [], ...cc } }),
  });
}

/** The events before a member's first Ready define the specification's initial state. */
export function traceStart(s: TracedState): void {
  trace(s, 'InitState');
  for (const conf of s.view?.founding ?? [])
    trace(s, 'ApplyConfChange', { prop: { cc: { newconf: ids(conf.voters) } } });
}

export function traceSent(s: TracedState, message: Message): void {
  if (s.trace === undefined || !isKnown(message)) return;
  const member = message.type === 'append' ? s.members.get(message.to) : undefined;
  const prop = member === undefined ? {} : { prop: { match: member.match, next: member.next } };
  trace(s, `Send${requests[message.type][0]}`, { msg: describe(message), ...prop });
}

/** Call it before the message is handled. */
export function traceReceived(s: TracedState, message: Message): void {
  if (s.view === undefined || !isKnown(message)) return;
  received(s, requests[message.type][0], describe(message));
}

/** @param kind the specification's message type */
function received(s: TracedState, kind: (typeof requests)[keyof typeof requests][0], msg: TraceMessage): void {
  const view = s.view!;
  // The core skipped this term without a trace event, but the specification would still enter it.
  if (msg.term > view.term && msg.term < s.term) return;
  trace(s, `Receive${kind}`, { msg });
  view.heard = msg.term;
  // The core was in this term already.
  if (msg.term > view.term && msg.term === s.term) traceFollower(s, s.role);
}

/** Call it when this member becomes a follower or a pre-candidate. `was` is its previous role. */
export function traceFollower(s: TracedState, was: Role): void {
  const { view } = s;
  if (view === undefined) return;
  const enters = view.term < s.term && view.heard === s.term;
  if (enters) view.term = s.term;
  // To the specification, a pre-candidate was a follower all along.
  if (enters || was === 'candidate' || was === 'leader') trace(s, 'BecomeFollower');
}

export function traceCandidate(s: TracedState): void {
  const { view } = s;
  if (view === undefined) return;
  // Terms learned without a trace event appear as campaigns whose messages were lost.
  view.term = Math.max(view.term, s.term - campaignsMax);
  view.vote = s.id;
  while (view.term < s.term) {
    view.term++;
    trace(s, 'BecomeCandidate');
  }
}

/** A self-vote is traced like a message, which is received once the vote is durable. */
export function traceOwnVote(s: TracedState, side: Side): void {
  if (s.view !== undefined) trace(s, `${side}RequestVoteResponse`, { msg: toItself(s, 'MsgVoteResp', 0) });
}

/** A leader's acknowledgement of its own entries is traced in the same way. */
export function traceOwnAppend(s: TracedState, side: Side, index: Index): void {
  if (s.view !== undefined) trace(s, `${side}AppendEntriesResponse`, { msg: toItself(s, 'MsgAppResp', index) });
}

/** Traces the entries that a leader appended. */
export function traceOwn(s: TracedState, entries: readonly Entry[]): void {
  if (s.view === undefined) return;
  for (const { kind, index, data } of entries) {
    const steps = kind === 'conf' ? changes(decodeConfChange(data).change, index) : [];
    if (steps.length === 0) trace(s, 'Replicate');
    else trace(s, 'ChangeConf', { prop: { cc: { changes: steps } } });
  }
  traceOwnAppend(s, 'Send', s.log.lastIndex);
}

export function traceConf(s: TracedState, change: ConfChange, conf: ConfState, at: Index): void {
  if (s.view === undefined || at <= s.view.tracedThrough) return;
  trace(s, 'ApplyConfChange', { prop: { cc: { changes: changes(change, at), newconf: ids(conf.voters) } } });
}

/** To the specification a snapshot is an append of all entries up to its index. */
export function traceSnapshot(s: TracedState, side: Side, peer: NodeId, index: Index): void {
  if (s.view === undefined) return;
  const [from, to] = side === 'Send' ? [s.id, peer] : [peer, s.id];
  const msg = { ...blankMessage, type: 'MsgSnap', term: s.term, from: String(from), to: String(to), entries: index };
  if (side === 'Receive') {
    received(s, 'AppendEntriesRequest', msg);
    return;
  }
  trace(s, 'SendAppendEntriesRequest', { msg });
  // The snapshot and all earlier messages are sent immediately, and no other event would record that.
  trace(s, 'Ready');
}

/** A restored snapshot's configuration is active immediately in the specification. */
export function traceRestored(s: TracedState, { index, conf }: SnapshotMeta): void {
  if (s.view === undefined) return;
  s.view.conf = conf;
  s.view.confThrough = index;
  trace(s, 'ApplyConfChange', { prop: { cc: { newconf: ids(conf.voters) } } });
}

const blankMessage = { entries: 0, logTerm: 0, index: 0, commit: 0, vote: '0', reject: false, rejectHint: 0 };

function isKnown(message: Message): message is Message & { readonly type: keyof typeof requests } {
  return message.type in requests;
}

function toItself({ id, term }: TracedState, type: string, index: Index): TraceMessage {
  return { ...blankMessage, type, term, from: String(id), to: String(id), index };
}

function describe(message: Message & { readonly type: keyof typeof requests }): TraceMessage {
  const { term, from, to } = message;
  const base = { ...blankMessage, type: requests[message.type][1], term, from: String(from), to: String(to) };
  switch (message.type) {
    case 'append': {
      const { prevIndex, prevTerm, entries, commit } = message;
      // The receiver commits nothing beyond the entries sent. The specification applies that cap at the sender.
      const last = prevIndex + entries.length;
      return { ...base, entries: entries.length, logTerm: prevTerm, index: prevIndex, commit: Math.min(commit, last) };
    }
    case 'appendResponse': {
      const { index, reject, rejectHint = 0, logTerm = 0 } = message;
      // An acknowledgement of index 0 reports a later term to an old leader. The specification sees a rejection.
      return { ...base, index, reject: reject || index === 0, rejectHint, logTerm };
    }
    case 'heartbeat':
      return { ...base, commit: message.commit };
    case 'vote':
      return { ...base, index: message.lastIndex, logTerm: message.lastTerm };
    case 'voteResponse':
      return { ...base, reject: message.reject };
    default:
      return base;
  }
}

function changes(change: ConfChange, index: Index): TraceConfChange['changes'] {
  return resolveIds(change, index).steps.map(({ op, id }) => ({ nid: String(id), action: actions[op] }));
}

function ids(list: readonly NodeId[]): readonly string[] {
  return list.map(String);
}
