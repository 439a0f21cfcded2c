import type { TraceEvent, TraceMessage } from '../../src/core/trace-event.js';

/**
 * Validates a trace against the published TLA+ specification (etcd-io/raft, `tla/`; see NOTICE). Each line must name an
 * action that is enabled in the current state, and that leads to the state in the line. This class restates the
 * conditions and effects of those actions. If one line covers several steps, they run in the only possible order.
 */
export class Specification {
  readonly #servers = new Map<string, Server>();
  readonly #lines: readonly TraceEvent[];
  /** Messages that were sent but cannot be received yet. */
  #pending: Sent[] = [];
  #messages: Sent[] = [];

  private constructor(lines: readonly TraceEvent[]) {
    this.#lines = lines;
  }

  /** @returns why the trace is refused, and at which line; undefined when all of it is accepted */
  static refusal(lines: readonly TraceEvent[]): string | undefined {
    const specification = new Specification(lines);
    const started = specification.#begin();
    for (const [at, line] of lines.entries()) {
      if (started.has(at)) continue;
      const why = specification.#step(line, at) ?? specification.#broken(line);
      if (why !== undefined) return `line ${at + 1}, ${line.name} of ${line.nid}: ${why} (${JSON.stringify(line)})`;
    }
    return undefined;
  }

  /** Takes each member's initial state from its first lines. @returns those lines */
  #begin(): ReadonlySet<number> {
    const started = new Set<number>();
    const begun = new Set<string>();
    for (const [at, { name, nid, state, role, log, conf, prop }] of this.#lines.entries()) {
      if (!['InitState', 'BecomeFollower', 'ApplyConfChange'].includes(name)) begun.add(nid);
      if (begun.has(nid)) continue;
      started.add(at);
      const voters = (name === 'ApplyConfChange' ? prop?.cc?.newconf : undefined) ?? conf[0];
      const entry: Entry = { term: 1, conf: { voters, learners: [] } };
      const stored = { ...state, log: Array.from({ length: log }, () => entry), applied: 0, voters, learners: [] };
      const leading = { responded: new Set<string>(), granted: new Set<string>(), match: new Map(), changing: 0 };
      this.#servers.set(nid, { ...stored, ...leading, role, durable: stored });
    }
    return started;
  }

  #step(line: TraceEvent, at: number): string | undefined {
    const { name, nid, msg, prop } = line;
    const me = this.#servers.get(nid);
    if (me === undefined) return 'nobody has heard of it';
    if (name.startsWith('Receive')) return this.#receive(me, line);
    switch (name) {
      case 'InitState':
        Object.assign(me, me.durable, { role: 'StateFollower', match: new Map(), changing: 0 });
        me.responded = new Set();
        me.granted = new Set();
        this.#pending = this.#pending.filter(({ from }) => from !== nid);
        return differs(me, line);
      case 'Ready':
        me.durable = { ...stateOf(me), log: me.log.slice() };
        this.#messages.push(...this.#pending.filter(({ from }) => from === nid));
        this.#pending = this.#pending.filter(({ from }) => from !== nid);
        return undefined;
      case 'BecomeCandidate':
        if (me.role === 'StateLeader' || !me.voters.includes(nid)) return 'it may not campaign';
        Object.assign(me, { role: 'StateCandidate', term: me.term + 1, vote: nid });
        me.responded = new Set();
        me.granted = new Set();
        return line.role === me.role && line.state.term === me.term ? undefined : differs(me, line);
      case 'BecomeFollower':
        if (this.#isOfMessage(line, at)) return undefined;
        me.role = 'StateFollower';
        return differs(me, line);
      case 'BecomeLeader':
        if (me.role !== 'StateCandidate' || !isQuorum(me.voters, (id) => me.granted.has(id))) return 'it has no quorum';
        me.role = 'StateLeader';
        me.match = new Map([[nid, me.log.length]]);
        return differs(me, line);
      case 'Replicate':
        me.log.push({ term: me.term });
        return me.role === 'StateLeader' ? undefined : 'it does not lead';
      case 'ChangeConf':
        return changeConf(me, prop?.cc?.changes ?? []);
      case 'ApplyConfChange':
        return applyConf(me);
      case 'Commit':
        if (me.role !== 'StateLeader') return 'it does not lead';
        me.commit = Math.max(me.commit, agreed(me));
        return differs(me, line);
      case 'SendRequestVoteRequest':
      case 'SendRequestVoteResponse':
      case 'SendAppendEntriesRequest':
      case 'SendAppendEntriesResponse':
        return msg === undefined ? 'it has no message' : this.#send(me, line, msg);
      default:
        return 'there is no such action';
    }
  }

  /** Part of receiving a message, so this line's effect has already happened. */
  #isOfMessage({ nid, state }: TraceEvent, at: number): boolean {
    const before = this.#lines.slice(0, at).findLast((line) => line.nid === nid);
    if (before?.msg === undefined || !before.name.startsWith('Receive') || before.msg.term !== state.term) return false;
    if (before.state.term < before.msg.term) return true;
    const sameTerm = before.state.term === before.msg.term && before.role === 'StateCandidate';
    return sameTerm && before.name === 'ReceiveAppendEntriesRequest';
  }

  #send(me: Server, line: TraceEvent, msg: TraceMessage): string | undefined {
    const { from, to, type, index, entries, term } = msg;
    const own = from === to;
    if (line.name.endsWith('Response') && !own) return undefined;
    const known = me.voters.includes(to) || me.learners.includes(to);
    const head = { from, to, term: me.term };
    let sent: Sent;
    if (line.name.startsWith('SendRequestVote')) {
      if (me.role !== 'StateCandidate' || !known || me.responded.has(to)) return 'it may not ask for this vote';
      const last = { index: me.log.length, logTerm: me.log.at(-1)?.term ?? 0 };
      sent = own ? { ...head, type: 'MsgVoteResp', reject: false } : { ...head, type: 'MsgVote', ...last };
    } else if (own) {
      sent = { ...head, type: 'MsgAppResp', reject: false, index: me.log.length };
    } else {
      const prev = type === 'MsgApp' ? index : 0;
      const log = me.log.slice(prev, prev + entries);
      const match = me.match.get(to) ?? 0;
      if (!known || (type === 'MsgApp' && prev < match)) return 'it may not send that';
      const last = type === 'MsgHeartbeat' ? match : prev + log.length;
      const before = { index: prev, logTerm: me.log[prev - 1]?.term ?? 0 };
      sent = { ...head, type, ...before, log, commit: Math.min(me.commit, last) };
    }
    if (!own && line.name === 'SendAppendEntriesRequest' && me.role !== 'StateLeader') return 'it does not lead';
    if (!isSame(sent, msg) || term !== me.term) return `it would send ${JSON.stringify(sent)}`;
    this.#pending.push(sent);
    return differs(me, line);
  }

  #receive(me: Server, line: TraceEvent): string | undefined {
    const { msg } = line;
    const found = this.#messages.findIndex((sent) => msg !== undefined && isSame(sent, msg));
    if (found < 0) return 'nobody has sent that';
    const wrong = differs(me, line);
    if (wrong !== undefined) return wrong;
    const [sent] = this.#messages.splice(found, 1) as [Sent];
    if (sent.term > me.term) Object.assign(me, { term: sent.term, vote: '0', role: 'StateFollower' });
    const reply = this.#handle(me, sent);
    if (typeof reply === 'string') return reply;
    if (reply !== undefined) this.#pending.push({ from: sent.to, to: sent.from, term: me.term, ...reply });
    return undefined;
  }

  #handle(me: Server, sent: Sent): Omit<Sent, 'from' | 'to' | 'term'> | string | undefined {
    const { from, term, type, reject, index = 0, logTerm = 0 } = sent;
    if (type === 'MsgVote') {
      const last = me.log.at(-1)?.term ?? 0;
      const whole = logTerm > last || (logTerm === last && index >= me.log.length);
      const grants = term === me.term && whole && ['0', from].includes(me.vote);
      if (grants) me.vote = from;
      return { type: 'MsgVoteResp', reject: !grants };
    }
    if (type !== 'MsgVoteResp' && type !== 'MsgAppResp' && type !== 'MsgHeartbeatResp') return append(me, sent);
    if (term < me.term) return undefined;
    if (type === 'MsgVoteResp') {
      me.responded.add(from);
      if (reject === false) me.granted.add(from);
    } else if (reject === false) me.match.set(from, Math.max(me.match.get(from) ?? 0, index));
    return undefined;
  }

  /** One leader a term, and what is committed is the same everywhere. */
  #broken({ nid }: TraceEvent): string | undefined {
    const me = this.#servers.get(nid)!;
    for (const [id, other] of this.#servers) {
      if (other === me) continue;
      if (me.role === 'StateLeader' && other.role === me.role && other.term === me.term) return `${id} leads too`;
      const common = Math.min(me.commit, other.commit);
      if (me.log[common - 1]?.term !== other.log[common - 1]?.term)
        return `${id} has committed another entry ${common}`;
    }
    return undefined;
  }
}

interface Entry {
  readonly term: number;
  readonly conf?: { readonly voters: readonly string[]; readonly learners: readonly string[] };
}

interface Stored {
  term: number;
  vote: string;
  commit: number;
  log: Entry[];
  /** The last change of the configuration that was applied. */
  applied: number;
  voters: readonly string[];
  learners: readonly string[];
}

interface Server extends Stored {
  role: TraceEvent['role'];
  responded: Set<string>;
  granted: Set<string>;
  match: Map<string, number>;
  /** A leader's change that is not applied. */
  changing: number;
  durable: Stored;
}

interface Sent {
  readonly type: string;
  readonly from: string;
  readonly to: string;
  readonly term: number;
  readonly index?: number;
  readonly logTerm?: number;
  readonly commit?: number;
  readonly reject?: boolean;
  readonly log?: readonly Entry[];
}

function stateOf({ term, vote, commit, log, applied, voters, learners }: Server): Stored {
  return { term, vote, commit, log, applied, voters, learners };
}

function differs(me: Server, { state, role, log, conf }: TraceEvent): string | undefined {
  const here = [me.term, me.vote, me.commit, me.role, me.log.length, [...me.voters].sort().join()];
  const told = [state.term, state.vote, state.commit, role, log, [...conf[0]].sort().join()];
  if (conf[1].length > 0) return 'joint configurations are not known';
  return here.join(' ') === told.join(' ') ? undefined : `it is at ${here.join(' ')}, told is ${told.join(' ')}`;
}

function isSame(sent: Sent, msg: TraceMessage): boolean {
  const { type, from, to, term } = msg;
  if (sent.type !== type || sent.from !== from || sent.to !== to || sent.term !== term) return false;
  if (type === 'MsgVote') return sent.index === msg.index && sent.logTerm === msg.logTerm;
  if (sent.reject !== undefined)
    return sent.reject === msg.reject && (sent.reject || type !== 'MsgAppResp' || sent.index === msg.index);
  if (sent.log?.length !== msg.entries || (type !== 'MsgSnap' && sent.commit !== msg.commit)) return false;
  return type === 'MsgHeartbeat' || (sent.index === msg.index && sent.logTerm === msg.logTerm);
}

function isQuorum(voters: readonly string[], counts: (id: string) => boolean): boolean {
  return 2 * voters.filter(counts).length > voters.length;
}

/** The commit index of a leader. */
function agreed(me: Server): number {
  for (let index = me.log.length; index > 0; index--) {
    if (!isQuorum(me.voters, (id) => (me.match.get(id) ?? 0) >= index)) continue;
    return me.log[index - 1]!.term === me.term ? index : 0;
  }
  return 0;
}

function changeConf(
  me: Server,
  changes: readonly { readonly nid: string; readonly action: string }[],
): string | undefined {
  const [change] = changes;
  if (me.role !== 'StateLeader' || change === undefined || changes.length !== 1) return 'no such change';
  const { nid, action } = change;
  const without = (ids: readonly string[]): readonly string[] => ids.filter((id) => id !== nid);
  const conf = {
    AddNewServer: { voters: [...me.voters, nid], learners: me.learners },
    AddLearner: { voters: me.voters, learners: [...me.learners, nid] },
    RemoveServer: { voters: without(me.voters), learners: without(me.learners) },
  }[action]!;
  const member = me.voters.includes(nid) || (me.learners.includes(nid) && action !== 'AddNewServer');
  if (member !== (action === 'RemoveServer')) return 'this change makes no sense here';
  me.log.push(me.changing === 0 ? { term: me.term, conf } : { term: me.term });
  if (me.changing === 0) me.changing = me.log.length;
  return undefined;
}

function applyConf(me: Server): string | undefined {
  const at = me.log.findIndex(({ conf }, i) => i >= me.applied && i < me.commit && conf !== undefined);
  if (at < 0) return 'no change is committed';
  Object.assign(me, me.log[at]!.conf);
  me.applied = at + 1;
  if (me.changing >= me.applied) me.changing = 0;
  return undefined;
}

/** A follower hears its leader. */
function append(me: Server, sent: Sent): Omit<Sent, 'from' | 'to' | 'term'> | string {
  const { type, term, index: prev = 0, logTerm, log = [], commit = 0 } = sent;
  const refusal = { type: 'MsgAppResp', reject: true, index: 0 };
  if (term < me.term) return refusal;
  if (me.role === 'StateLeader') return 'a leader hears another one of its term';
  me.role = 'StateFollower';
  if (prev > 0 && me.log[prev - 1]?.term !== logTerm) return refusal;
  const heartbeat = type === 'MsgHeartbeat';
  const answer = { type: heartbeat ? 'MsgHeartbeatResp' : 'MsgAppResp', reject: false };
  const last = prev + log.length;
  if (prev < me.commit) {
    if (heartbeat) me.commit = Math.max(me.commit, commit);
    return { ...answer, index: heartbeat ? last : me.commit };
  }
  const conflict = log.findIndex((entry, i) => me.log[prev + i]?.term !== entry.term);
  if (conflict >= 0) me.log = [...me.log.slice(0, prev + conflict), ...log.slice(conflict)];
  me.commit = Math.max(me.commit, Math.min(commit, last));
  return { ...answer, index: last };
}
