import { decodeConfChange } from './conf-change.js';
import type { ConfState, Entry, Index, Message, NodeId, SnapshotMeta } from './messages.js';
import type { ConfChange, Role } from './ready.js';
import type { TraceConfChange, TraceEvent, TraceMessage, TraceName } from './trace-event.js';
import { resolved, type TracedState } from './trace-view.js';

interface More {
  readonly msg?: TraceMessage;
  readonly prop?: { readonly match?: number; readonly next?: number; readonly cc?: Partial<TraceConfChange> };
}
type Side = 'Send' | 'Receive';

/** A term that is further away than this was not reached by campaigning: the trace no longer fits together. */
const campaignsMax = 1000;

// The specification knows neither pre-votes nor reads; such messages leave no trace.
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

/** Tells the trace, if there is one. Whatever has to be made for `more` is made by the functions below. */
export function trace(s: TracedState, name: TraceName, more?: More): void {
  const { view } = s;
  if (s.trace === undefined || view === undefined) return;
  if (view.term === s.term) view.vote = s.vote;
  const conf = s.confIndex < view.confThrough ? view.conf : s.members.conf;
  const cc = more?.prop?.cc;
  s.trace({
    name,
    nid: String(s.id),
    state: { term: view.term, vote: String(view.vote), commit: s.log.commit },
    role: roles[s.role],
    log: s.log.lastIndex,
    conf: [ids(conf.voters), ids(conf.votersOutgoing)],
    ...(more as Pick<TraceEvent, 'msg' | 'prop'> | undefined),
    ...(cc === undefined ? {} : { cc: { changes: [], ...cc } }),
  });
}

/** A member begins. What it tells before its first Ready is what the specification starts from. */
export function traceStart(s: TracedState): void {
  trace(s, 'InitState');
  for (const conf of s.view?.founding ?? [])
    trace(s, 'ApplyConfChange', { prop: { cc: { newconf: ids(conf.voters) } } });
}

/** A message has been given out. */
export function traceSent(s: TracedState, message: Message): void {
  if (s.trace === undefined || !isKnown(message)) return;
  const progress = message.type === 'append' ? s.members.get(message.to) : undefined;
  const prop = progress === undefined ? {} : { prop: { match: progress.match, next: progress.next } };
  trace(s, `Send${requests[message.type][0]}`, { msg: describe(message), ...prop });
}

/** A message has come in, and nothing was done about it yet. */
export function traceReceived(s: TracedState, message: Message): void {
  if (s.view === undefined || !isKnown(message)) return;
  received(s, requests[message.type][0], describe(message));
}

/** @param kind which of the specification's messages it is */
function received(s: TracedState, kind: (typeof requests)[keyof typeof requests][0], msg: TraceMessage): void {
  const view = s.view!;
  // Of a term that the core has passed by without a word in the trace: the specification would still go there.
  if (msg.term > view.term && msg.term < s.term) return;
  trace(s, `Receive${kind}`, { msg });
  view.heard = msg.term;
  // The core was in this term already.
  if (msg.term > view.term && msg.term === s.term) traceFollower(s, s.role);
}

/** This member follows, or asks before it campaigns; `was` is its role before. */
export function traceFollower(s: TracedState, was: Role): void {
  const { view } = s;
  if (view === undefined) return;
  const enters = view.term < s.term && view.heard === s.term;
  if (enters) view.term = s.term;
  // Whoever only asked was a follower all the time.
  if (enters || was === 'candidate' || was === 'leader') trace(s, 'BecomeFollower');
}

/** This member campaigns. */
export function traceCandidate(s: TracedState): void {
  const { view } = s;
  if (view === undefined) return;
  // Terms that it learned without a word in the trace: to the specification it campaigned in them and nobody heard it.
  view.term = Math.max(view.term, s.term - campaignsMax);
  view.vote = s.id;
  while (view.term < s.term) {
    view.term++;
    trace(s, 'BecomeCandidate');
  }
}

/** A candidate votes for itself: it counts when it is durable, like a vote that comes over the network. */
export function traceOwnVote(s: TracedState, side: Side): void {
  if (s.view !== undefined) trace(s, `${side}RequestVoteResponse`, { msg: toItself(s, 'MsgVoteResp', 0) });
}

/** A leader acknowledges its own entries up to `index`, in the same way. */
export function traceOwnAppend(s: TracedState, side: Side, index: Index): void {
  if (s.view !== undefined) trace(s, `${side}AppendEntriesResponse`, { msg: toItself(s, 'MsgAppResp', index) });
}

/** The leader has put entries into its log. */
export function traceOwn(s: TracedState, entries: readonly Entry[]): void {
  if (s.view === undefined) return;
  for (const { kind, index, data } of entries) {
    const steps = kind === 'conf' ? changes(decodeConfChange(data).change, index) : [];
    if (steps.length === 0) trace(s, 'Replicate');
    else trace(s, 'ChangeConf', { prop: { cc: { changes: steps } } });
  }
  traceOwnAppend(s, 'Send', s.log.lastIndex);
}

/** The configuration of the change at `at` is in force. */
export function traceConf(s: TracedState, change: ConfChange, conf: ConfState, at: Index): void {
  if (s.view === undefined || at <= s.view.toldThrough) return;
  trace(s, 'ApplyConfChange', { prop: { cc: { changes: changes(change, at), newconf: ids(conf.voters) } } });
}

/** To the specification a snapshot is an append of all entries up to its index. */
export function traceSnapshot(s: TracedState, side: Side, peer: NodeId, index: Index): void {
  if (s.view === undefined) return;
  const [from, to] = side === 'Send' ? [s.id, peer] : [peer, s.id];
  const msg = { ...nothing, type: 'MsgSnap', term: s.term, from: String(from), to: String(to), entries: index };
  if (side === 'Receive') {
    received(s, 'AppendEntriesRequest', msg);
    return;
  }
  trace(s, 'SendAppendEntriesRequest', { msg });
  // It leaves at once, and everything before it has: nothing else would say so.
  trace(s, 'Ready');
}

/** The log begins with a snapshot now, whose configuration counts. */
export function traceRestored(s: TracedState, { index, conf }: SnapshotMeta): void {
  if (s.view === undefined) return;
  s.view.conf = conf;
  s.view.confThrough = index;
  trace(s, 'ApplyConfChange', { prop: { cc: { newconf: ids(conf.voters) } } });
}

const nothing = { entries: 0, logTerm: 0, index: 0, commit: 0, vote: '0', reject: false, rejectHint: 0 };

function isKnown(message: Message): message is Message & { readonly type: keyof typeof requests } {
  return message.type in requests;
}

function toItself({ id, term }: TracedState, type: string, index: Index): TraceMessage {
  return { ...nothing, type, term, from: String(id), to: String(id), index };
}

function describe(message: Message & { readonly type: keyof typeof requests }): TraceMessage {
  const { term, from, to } = message;
  const base = { ...nothing, type: requests[message.type][1], term, from: String(from), to: String(to) };
  switch (message.type) {
    case 'append': {
      const { prevIndex, prevTerm, entries, commit } = message;
      // The receiver commits nothing beyond the entries that came with it, and the specification says so here.
      const last = prevIndex + entries.length;
      return { ...base, entries: entries.length, logTerm: prevTerm, index: prevIndex, commit: Math.min(commit, last) };
    }
    case 'appendResponse': {
      const { index, reject, rejectHint = 0, logTerm = 0 } = message;
      // An acknowledgement of nothing tells an old leader of a later term: to the specification a refusal.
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
  return resolved(change, index).steps.map(({ op, id }) => ({ nid: String(id), action: actions[op] }));
}

function ids(list: readonly NodeId[]): readonly string[] {
  return list.map(String);
}
