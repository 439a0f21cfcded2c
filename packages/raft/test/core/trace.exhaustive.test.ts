import { expect, test } from 'vitest';
import type { TraceEvent } from '../../src/core/trace-event.js';
import { encodeConfChange } from '../../src/core/conf-change.js';
import { emptyConf } from '../../src/core/membership.js';
import type { Entry } from '../../src/core/messages.js';
import type { CoreConfig, CoreInit } from '../../src/core/ready.js';
import { formatTraceEvent, SeededRandom } from '../../src/testing/index.js';
import { bytes, confOf, initOf, ScriptedCluster, testConfig } from './scripted-cluster.js';
import { Specification } from './specification.js';

/** A cluster whose members write one trace, without the features that the specification lacks. */
function traced(size: number): { readonly cluster: ScriptedCluster; readonly events: TraceEvent[] } {
  const events: TraceEvent[] = [];
  const ids = Array.from({ length: size }, (_, i) => i + 1);
  const config = { ...testConfig, preVote: false };
  const trace = (event: TraceEvent): void => void events.push(event);
  return { cluster: new ScriptedCluster(...ids.map((id) => initOf(id, confOf(ids), { config, trace }))), events };
}

/** Elections, entries, a commit, a change of leaders and of the membership, a rejected append. */
function story(): { readonly cluster: ScriptedCluster; readonly events: TraceEvent[] } {
  const { cluster, events } = traced(3);
  cluster.elect(1);
  cluster.isolate(3);
  for (let i = 0; i < 3; i++) cluster.propose(1);
  cluster.pump();
  cluster.heal();
  cluster.tickAll(2);
  cluster.change(1, [{ op: 'addLearner', id: 4 }]);
  cluster.pump();
  cluster.tick(1, 1);
  cluster.core(1).transferLeadership(2);
  cluster.pump();
  cluster.propose(2);
  cluster.pump();
  cluster.core(2).stepDown();
  return { cluster, events };
}

test('a trace uses the event names and fields of the TLA+ specification, with ids as strings', () => {
  const { events } = story();
  const names = new Set(events.map(({ name }) => name));
  for (const name of [
    'InitState',
    'BecomeCandidate',
    'BecomeFollower',
    'BecomeLeader',
    'Commit',
    'Replicate',
    'Ready',
  ]) {
    expect(names).toContain(name);
  }
  for (const side of ['Send', 'Receive'] as const) {
    for (const kind of ['AppendEntries', 'RequestVote'] as const) {
      for (const half of ['Request', 'Response'] as const) expect(names).toContain(`${side}${kind}${half}`);
    }
  }
  expect(events.find(({ name }) => name === 'InitState')).toEqual({
    name: 'InitState',
    nid: '1',
    state: { term: 0, vote: '0', commit: 0 },
    role: 'StateFollower',
    log: 0,
    conf: [['1', '2', '3'], []],
  });
  expect(events.find(({ name }) => name === 'ChangeConf')).toMatchObject({
    nid: '1',
    role: 'StateLeader',
    prop: { cc: { changes: [{ nid: '4', action: 'AddLearner' }] } },
  });
  expect(events.filter(({ name }) => name === 'ApplyConfChange')).toHaveLength(3);
  expect(events.find(({ name }) => name === 'ApplyConfChange')?.prop?.cc?.newconf).toEqual(['1', '2', '3']);
  const vote = events.find(({ name }) => name === 'SendRequestVoteRequest');
  expect(vote).toMatchObject({ nid: '1', state: { term: 1, vote: '1' }, role: 'StateCandidate' });
  expect(vote?.msg).toEqual({
    type: 'MsgVote',
    term: 1,
    from: '1',
    to: '2',
    entries: 0,
    logTerm: 0,
    index: 0,
    commit: 0,
    vote: '0',
    reject: false,
    rejectHint: 0,
  });
  const line = formatTraceEvent(events[0]!);
  expect(line).not.toContain('\n');
  expect(JSON.parse(line)).toEqual({ tag: 'trace', event: events[0] });
});

test('every receive event of a trace has an earlier matching send event', () => {
  const { events } = story();
  const sent = new Map<string, number>();
  let received = 0;
  for (const { name, nid, msg } of events) {
    if (msg === undefined) continue;
    const key = JSON.stringify(msg);
    if (name.startsWith('Send')) {
      expect(nid).toBe(msg.from);
      sent.set(key, (sent.get(key) ?? 0) + 1);
    } else {
      received++;
      expect(nid).toBe(msg.to);
      expect(sent.get(key) ?? 0, `${name} ${key}`).toBeGreaterThan(0);
      sent.set(key, sent.get(key)! - 1);
    }
  }
  expect(received).toBeGreaterThan(20);
});

test('the terms, votes and commit indexes in a member’s trace are consistent, and end at its actual state', () => {
  const { cluster, events } = story();
  const last = new Map<string, TraceEvent>();
  for (const event of events) {
    const before = last.get(event.nid);
    if (before !== undefined) {
      expect(event.state.term).toBeGreaterThanOrEqual(before.state.term);
      expect(event.state.commit).toBeGreaterThanOrEqual(before.state.commit);
      if (event.state.term === before.state.term && before.state.vote !== '0') {
        expect(event.state.vote).toBe(before.state.vote);
      }
      if (event.name === 'BecomeCandidate')
        expect(event.state).toMatchObject({ term: before.state.term + 1, vote: event.nid });
      if (event.name === 'BecomeLeader') expect([before.role, event.role]).toEqual(['StateCandidate', 'StateLeader']);
      if (event.name === 'Commit') expect(event.state.commit).toBeGreaterThan(before.state.commit);
      if (event.name === 'Replicate') expect(event.log).toBeGreaterThan(0);
    }
    if (event.name.startsWith('Send') && event.msg !== undefined) expect(event.msg.term).toBe(event.state.term);
    expect(event.state.commit).toBeLessThanOrEqual(event.log);
    last.set(event.nid, event);
  }
  for (const [nid, event] of last) {
    const { term, commit, lastIndex } = cluster.core(Number(nid)).status();
    expect([event.state.term, event.state.commit, event.log]).toEqual([term, commit, lastIndex]);
  }
});

test('pre-votes are not traced, and a pre-candidate is traced as a follower', () => {
  const events: TraceEvent[] = [];
  const trace = (event: TraceEvent): void => void events.push(event);
  const cluster = new ScriptedCluster(...[1, 2, 3].map((id) => initOf(id, confOf([1, 2, 3]), { trace })));
  cluster.core(1).campaign();
  cluster.drain();
  expect(new Set(events.map(({ name }) => name))).toEqual(new Set(['InitState', 'Ready']));
  expect(events.every(({ role }) => role === 'StateFollower')).toBe(true);
  // After an unanswered pre-vote, it is a follower as before.
  cluster.dropAll();
  cluster.core(2).campaign();
  cluster.pump();
  expect(events.filter(({ nid, name }) => nid === '1' && name === 'BecomeFollower')).toHaveLength(1);
  expect(Specification.refusal(events)).toBeUndefined();
});

/** The log that a founder begins with. */
const founders = [1, 2, 3];
const founding = founders.map((id): Entry => {
  const change = { transition: 'auto', steps: [{ op: 'addVoter', id }] } as const;
  return { term: 1, index: id, kind: 'conf', data: encodeConfChange(change, new Uint8Array(0)) };
});

class Founded extends ScriptedCluster {
  readonly events: TraceEvent[] = [];
  readonly #config: CoreConfig;

  constructor(config: Partial<CoreConfig> = {}) {
    super();
    this.#config = { ...testConfig, ...config };
    for (const id of founders) this.begin(id, { hardState: { term: 1, vote: 0, commit: 3 }, entries: founding });
    this.pump();
  }

  begin(id: number, more: Partial<CoreInit>): void {
    const trace = (event: TraceEvent): void => void this.events.push(event);
    this.add(initOf(id, emptyConf, { config: this.#config, trace, ...more }));
  }

  /** A member is killed and started again, with nothing but its log. */
  restart(id: number): void {
    this.drain();
    const { term, vote, commit, lastIndex } = this.core(id).status();
    const entries = Array.from({ length: lastIndex }, (_, i) => this.core(id).entryAt(i + 1)!);
    this.begin(id, { hardState: { term, vote, commit }, entries });
  }

  get refusal(): string | undefined {
    return Specification.refusal(this.events);
  }
}

test('the trace of a bootstrapping member has the initial configuration before its first Ready', () => {
  const { events, refusal } = new Founded();
  const first = events.filter(({ nid }) => nid === '2').slice(0, 5);
  expect(first.map(({ name }) => name)).toEqual([
    'InitState',
    'ApplyConfChange',
    'ApplyConfChange',
    'ApplyConfChange',
    'Ready',
  ]);
  expect(first[3]).toMatchObject({ log: 3, state: { term: 1, commit: 3 }, prop: { cc: { newconf: ['1', '2', '3'] } } });
  expect(refusal).toBeUndefined();
});

test('a self-vote and a self-acknowledgement are traced as sent, and as received once they are durable', () => {
  const cluster = new Founded({ preVote: false });
  const from = cluster.events.length;
  cluster.stallDisk(1);
  cluster.core(1).campaign();
  cluster.drain();
  const own = (): readonly (readonly unknown[])[] =>
    cluster.events
      .slice(from)
      .filter(({ msg }) => msg?.from === '1' && msg.to === '1')
      .map(({ name, msg }) => [name, msg!.type, msg!.term, msg!.index, msg!.reject]);
  const vote = ['MsgVoteResp', 2, 0, false];
  expect(own()).toEqual([['SendRequestVoteResponse', ...vote]]);
  cluster.resumeDisk(1);
  cluster.pump();
  const entry = ['MsgAppResp', 2, 4, false];
  expect(own()).toEqual([
    ['SendRequestVoteResponse', ...vote],
    ['ReceiveRequestVoteResponse', ...vote],
    ['SendAppendEntriesResponse', ...entry],
    ['ReceiveAppendEntriesResponse', ...entry],
  ]);
  expect(cluster.refusal).toBeUndefined();
});

test('a candidate that returns to pre-vote is traced as a follower, and the specification accepts the trace', () => {
  const cluster = new Founded();
  cluster.isolate(1);
  cluster.core(1).campaign();
  cluster.heal();
  cluster.only(({ type }) => type !== 'vote' && type !== 'append');
  // It wins the pre-vote, its vote requests are lost, and it starts another pre-vote.
  for (let i = 0; i < 3; i++) {
    cluster.core(1).campaign();
    cluster.pump();
  }
  const names = cluster.events.filter(({ nid }) => nid === '1').map(({ name }) => name);
  expect(names.filter((name) => name === 'BecomeCandidate').length).toBeGreaterThan(1);
  expect(names.slice(names.indexOf('BecomeCandidate'))).toContain('BecomeFollower');
  // The others reject a pre-vote for an old term, and report their own term.
  cluster.heal();
  cluster.core(2).campaign();
  cluster.pump();
  cluster.core(3).campaign();
  cluster.pump();
  cluster.tickAll(30);
  cluster.propose([1, 2, 3].find((id) => cluster.core(id).isLeader)!);
  cluster.pump();
  expect(cluster.refusal).toBeUndefined();
});

test('a received snapshot is traced as an append up to its index, followed by its configuration', () => {
  const cluster = new Founded();
  const leader = cluster.elect(1);
  cluster.change(1, [{ op: 'addLearner', id: 4 }]);
  cluster.pump();
  leader.compact(leader.commit);
  cluster.begin(4, {});
  cluster.tickAll(2);
  expect(cluster.of(1).snapshotsTo).toEqual([4]);
  const { commit: index, term } = leader;
  leader.snapshotLeaves(4, index);
  const from = cluster.events.length;
  cluster.core(4).restoreSnapshot({ index, term, conf: leader.conf, size: 1 }, 1);
  expect(cluster.events.slice(from, from + 2)).toMatchObject([
    {
      name: 'ReceiveAppendEntriesRequest',
      log: 0,
      msg: { type: 'MsgSnap', entries: index, index: 0, from: '1', to: '4' },
    },
    { name: 'ApplyConfChange', log: index, prop: { cc: { newconf: ['1', '2', '3'] } } },
  ]);
  cluster.pump();
  leader.reportSnapshot(4, true);
  cluster.tickAll(3);
  cluster.propose(1);
  cluster.pump();
  expect(cluster.core(4).commit).toBe(leader.commit);
  expect(cluster.refusal).toBeUndefined();
});

/** Elections, proposals, lost messages, restarts, and one change of the membership after the other. */
function run(seed: number, preVote: boolean): Founded {
  const random = new SeededRandom(seed);
  const cluster = new Founded({ preVote, checkQuorum: random.chance(0.5) });
  // A founder that is killed before its first election looks like one that starts for the first time.
  cluster.elect(1);
  for (let i = 0; i < 60; i++) {
    const id = random.pick([...cluster.cores.keys()]);
    const core = cluster.core(id);
    const leader = [...cluster.cores.keys()].find((one) => cluster.core(one).isLeader);
    const act = random.nextInt(9);
    if (act === 0) core.campaign();
    else if (act === 1) cluster.isolate(id);
    else if (act === 2) cluster.heal();
    else if (act === 3) cluster.only(() => random.chance(0.7));
    else if (act === 4) {
      // A term learned from a pre-vote is traced only with the next message of that term. Until then, the stored term
      // is ahead of the trace.
      const told = cluster.events.findLast(({ nid }) => nid === String(id))?.state.term;
      if (told === core.term) cluster.restart(id);
    } else if (act === 5 && leader !== undefined) core.transferLeadership(id);
    else if (act === 6 && leader !== undefined && !cluster.cores.has(4)) {
      if (cluster.change(leader, [{ op: 'addLearner', id: 4 }]).ok) cluster.begin(4, {});
    } else if (leader !== undefined) cluster.core(leader).propose([bytes(`${i}`)]);
    if (random.chance(0.8)) cluster.pump();
    cluster.tickAll(random.nextInt(4));
  }
  return cluster;
}

test.each([true, false])('the specification accepts the traces of random runs (preVote: %s)', (preVote) => {
  for (let seed = 1; seed <= 40; seed++) expect(run(seed, preVote).refusal, `seed ${seed}`).toBeUndefined();
});

test('the specification rejects a trace with a missing message or a premature commit', () => {
  const { events } = run(1, true);
  const at = (name: string): number => events.findIndex((event) => event.name === name);
  const without = (name: string): readonly TraceEvent[] => events.toSpliced(at(name), 1);
  const { state, ...rest } = events[at('Commit')]!;
  const early = events.with(at('Commit'), { ...rest, state: { ...state, commit: state.commit + 1 } });
  for (const wrong of [without('ReceiveRequestVoteResponse'), without('SendAppendEntriesRequest'), early])
    expect(Specification.refusal(wrong)).toMatch(/^line \d+/);
});
