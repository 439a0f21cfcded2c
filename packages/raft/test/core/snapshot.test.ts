import { describe, expect, test } from 'vitest';
import { RaftCore } from '../../src/core/core.js';
import { emptyConf } from '../../src/core/membership.js';
import type { Message, SnapshotMeta } from '../../src/core/messages.js';
import type { CoreConfig } from '../../src/core/ready.js';
import { bytes, confOf, initOf, logOf, ScriptedCluster } from './scripted-cluster.js';

const meta: SnapshotMeta = { index: 10, term: 3, conf: confOf([1, 2, 3], { learners: [4] }), size: 1 };

/** A leader that has compacted entries which member 3 lacks. */
function compacted(config: Partial<CoreConfig> = {}): ScriptedCluster {
  const cluster = ScriptedCluster.of(3, config);
  cluster.elect(1);
  cluster.isolate(3);
  for (let i = 0; i < 9; i++) cluster.propose(1);
  cluster.pump();
  cluster.core(1).compact(10);
  cluster.heal();
  return cluster;
}

describe('a leader that has compacted entries which a follower needs', () => {
  test('asks for a snapshot, sends no appends during the transfer, and then resumes after its index', () => {
    const cluster = compacted();
    cluster.tickAll(3);
    expect(cluster.of(1).snapshotsTo).toEqual([3]);
    expect(cluster.core(1).status().progress[2]).toMatchObject({
      state: 'snapshot',
      paused: true,
      pendingSnapshot: 10,
    });
    const before = cluster.sent.length;
    cluster.propose(1);
    cluster.tickAll(3);
    expect(cluster.sentOf('append', before).filter(({ to }) => to === 3)).toEqual([]);
    expect(cluster.of(1).snapshotsTo).toEqual([3]);
    expect(cluster.core(3).restoreSnapshot({ ...meta, term: 1, conf: confOf([1, 2, 3]) }, 1)).toBe(true);
    cluster.core(1).reportSnapshot(3, true);
    cluster.pump();
    expect(cluster.core(1).status().progress[2]).toMatchObject({ state: 'replicate', match: 11 });
    expect(cluster.of(3).applied.map((entry) => entry.index)).toEqual([1, 11]);
  });

  test('reports its commit index to the follower before the snapshot arrives, with tellsOfSnapshots', () => {
    const cluster = compacted({ tellsOfSnapshots: true });
    cluster.tickAll(3);
    expect([cluster.core(3).commit, cluster.core(3).heardCommit]).toEqual([1, 10]);
    expect(cluster.core(1).status().progress[2]).toMatchObject({ state: 'snapshot', next: 11 });
  });

  test('probes from the match index if the snapshot transfer fails, and requests another snapshot', () => {
    const cluster = compacted();
    cluster.tickAll(3);
    cluster.core(1).reportSnapshot(3, false);
    expect(cluster.core(1).status().progress[2]).toMatchObject({ state: 'probe', paused: true, next: 2 });
    cluster.tickAll(2);
    expect(cluster.of(1).snapshotsTo).toEqual([3, 3]);
  });

  test('resumes replication if the follower installs a newer snapshot than the requested one', () => {
    const cluster = compacted();
    cluster.tickAll(3);
    for (let i = 0; i < 5; i++) cluster.propose(1);
    cluster.pump();
    // Not the one it asked for, and its report is lost.
    cluster.core(3).restoreSnapshot({ ...meta, index: 12, term: 1, conf: confOf([1, 2, 3]) }, 1);
    cluster.pump();
    expect(cluster.core(1).status().progress[2]).toMatchObject({ state: 'replicate', match: 15 });
  });

  test('requests no snapshot until the follower responds', () => {
    const cluster = compacted();
    cluster.isolate(3);
    // The member is silent for more than an election timeout.
    cluster.tickAll(25);
    cluster.core(1).reportUnreachable(3);
    cluster.propose(1);
    cluster.tickAll(5);
    expect(cluster.of(1).snapshotsTo).toEqual([]);
    expect(cluster.core(1).status().progress[2]).toMatchObject({ state: 'probe', next: 2, recentActive: false });
    cluster.heal();
    cluster.tickAll(1);
    expect(cluster.of(1).snapshotsTo).toEqual([3]);
  });

  test('requests only one snapshot despite further proposals, and keeps sending heartbeats', () => {
    const cluster = compacted();
    cluster.tickAll(2);
    const before = cluster.sent.length;
    for (let i = 0; i < 5; i++) {
      cluster.propose(1);
      cluster.core(1).reportUnreachable(3);
      cluster.tickAll(1);
    }
    expect(cluster.of(1).snapshotsTo).toEqual([3]);
    expect(cluster.sentOf('append', before).filter(({ to }) => to === 3)).toEqual([]);
    // It is not forgotten: heartbeats go on.
    expect(cluster.sentOf('heartbeat', before).filter(({ to }) => to === 3).length).toBe(5);
    expect(cluster.core(1).status().progress[2]).toMatchObject({ state: 'snapshot', pendingSnapshot: 10, next: 11 });
  });

  test('probes after the snapshot’s index once the transfer is done and the follower responds', () => {
    const cluster = compacted();
    cluster.tickAll(2);
    cluster.propose(1);
    cluster.pump();
    cluster.core(1).reportSnapshot(3, true);
    expect(cluster.core(1).status().progress[2]).toMatchObject({ state: 'probe', paused: true, match: 1, next: 11 });
    const before = cluster.sent.length;
    cluster.propose(1);
    cluster.drain();
    expect(cluster.sentOf('append', before).filter(({ to }) => to === 3)).toEqual([]);
    cluster.core(1).step({ type: 'heartbeatResponse', group: 0, from: 3, to: 1, term: 1, context: 0 });
    cluster.drain();
    expect(cluster.sentOf('append', before).filter(({ to }) => to === 3)).toMatchObject([{ prevIndex: 10 }]);
  });

  test('keeps the follower in the snapshot state until it acknowledges the last compacted index', () => {
    const cluster = compacted();
    cluster.tickAll(2);
    const core = cluster.core(1);
    const answer = (index: number) => {
      core.step({ type: 'appendResponse', group: 0, from: 3, to: 1, term: 1, index, reject: false });
      return core.status().progress[2];
    };
    expect(answer(5)).toMatchObject({ state: 'snapshot', match: 5, paused: true });
    expect(answer(9)).toMatchObject({ state: 'snapshot', match: 9, paused: true });
    // The one on its way may still bring it here, so no other is asked for.
    cluster.drain();
    expect(cluster.of(1).snapshotsTo).toEqual([3]);
    cluster.propose(1);
    cluster.pump();
    expect(answer(10)).toMatchObject({ state: 'replicate', match: 10, pendingSnapshot: 0, next: 12 });
  });

  test('sends the following entries as soon as the follower acknowledges the snapshot', () => {
    const cluster = compacted();
    cluster.tickAll(2);
    for (let i = 0; i < 3; i++) cluster.propose(1);
    cluster.pump();
    cluster.stallDisk(3);
    expect(cluster.core(3).restoreSnapshot({ ...meta, term: 1, conf: confOf([1, 2, 3]) }, 1)).toBe(true);
    cluster.pump();
    // Its mark is not durable yet, so nothing is promised and nothing more comes.
    expect(cluster.core(3).lastIndex).toBe(10);
    cluster.resumeDisk(3);
    cluster.pump();
    expect(cluster.of(3).applied.map((entry) => entry.index)).toEqual([1, 11, 12, 13]);
    const index = cluster.propose(1);
    cluster.pump();
    expect([cluster.core(3).lastIndex, cluster.core(3).commit]).toEqual([index, index]);
  });

  test('ignores reportSnapshot for a member that is not being sent a snapshot', () => {
    const cluster = compacted();
    const before = cluster.core(1).status();
    cluster.core(1).reportSnapshot(2, false);
    cluster.core(1).reportSnapshot(9, true);
    cluster.core(2).reportSnapshot(3, true);
    expect(cluster.core(1).status()).toEqual(before);
  });
});

describe('a member that receives a snapshot', () => {
  const entries = logOf(1, 1, 2);
  const hardState = { term: 3, vote: 0, commit: 2 };
  const init = initOf(1, confOf([1, 2, 3]), { entries, hardState, applied: 2 });
  const append = (prevIndex: number, prevTerm: number, terms: number[], commit: number): Message => ({
    type: 'append',
    group: 0,
    from: 2,
    to: 1,
    term: 3,
    prevIndex,
    prevTerm,
    commit,
    entries: terms.map((term, i) => ({ term, index: prevIndex + 1 + i, kind: 'normal', data: bytes('x') })),
  });

  test('resets its log at once, but acknowledges the snapshot and adopts its configuration only when durable', () => {
    const core = new RaftCore(init);
    expect(core.restoreSnapshot(meta, 2)).toBe(true);
    expect([core.firstIndex, core.lastIndex, core.commit, core.termAt(10)]).toEqual([11, 10, 10, 3]);
    const ready = core.ready();
    expect(ready.append).toMatchObject({ snapshot: meta, entries: [], mustSync: true, hardState: { commit: 10 } });
    expect(ready.send).toEqual([]);
    core.step(append(10, 3, [3, 3], 12));
    const next = core.ready();
    expect(next.append?.entries.length).toBe(2);
    // Behind a snapshot that is not durable nothing is applied, and nobody campaigns.
    expect(next.committed).toEqual([]);
    core.campaign();
    expect(core.role).toBe('follower');
    // A change from before it still finds the configuration that it belongs to.
    expect(core.conf).toEqual(confOf([1, 2, 3]));
    core.appendDurable(ready.append?.seq ?? 0);
    expect(core.conf).toEqual(meta.conf);
    const after = core.ready();
    expect(after.send).toMatchObject([{ type: 'appendResponse', to: 2, index: 10, reject: false }]);
    expect(after.committed.map((entry) => entry.index)).toEqual([11, 12]);
    core.appendDurable(next.append?.seq ?? 0);
    expect(core.ready().send).toMatchObject([{ index: 12 }]);
    expect(core.status().applied).toBe(10);
  });

  test('ignores one at or below its commit index, and responds with that index', () => {
    const core = new RaftCore(
      initOf(1, confOf([1, 2, 3]), {
        start: { index: 5, term: 1 },
        hardState: { term: 3, vote: 0, commit: 7 },
        applied: 6,
        entries: [6, 7, 8].map((index) => ({ term: 2, index, kind: 'normal', data: bytes('x') })),
      }),
    );
    core.ready();
    for (const [index, term] of [
      [3, 1],
      [5, 1],
      [6, 2],
      // A snapshot with a conflicting term: the locally committed entry wins.
      [7, 3],
    ] as const) {
      expect(core.restoreSnapshot({ ...meta, index, term }, 2)).toBe(false);
      const { append: batch, send } = core.ready();
      expect(batch).toBeUndefined();
      expect(send).toMatchObject([{ type: 'appendResponse', to: 2, index: 7, reject: false }]);
      expect([core.firstIndex, core.lastIndex, core.commit, core.conf]).toEqual([6, 8, 7, confOf([1, 2, 3])]);
    }
  });

  test('keeps its log and just advances its commit index if it already has the snapshot’s last entry', () => {
    const core = new RaftCore({ ...init, entries: logOf(1, 1, 2, 2, 3) });
    expect(core.restoreSnapshot({ ...meta, index: 4, term: 2 }, 2)).toBe(false);
    expect([core.commit, core.firstIndex, core.lastIndex]).toEqual([4, 1, 5]);
    const ready = core.ready();
    expect([ready.append?.snapshot, ready.append?.entries]).toEqual([undefined, []]);
    expect(ready.send).toMatchObject([{ index: 4, reject: false }]);
    expect(ready.committed.map((entry) => entry.index)).toEqual([3, 4]);
    expect(core.conf).toEqual(confOf([1, 2, 3]));
  });

  test('discards its log entries if they conflict with the snapshot’s last index and term', () => {
    const core = new RaftCore(init);
    expect(core.restoreSnapshot({ ...meta, index: 3, term: 3 }, 2)).toBe(true);
    expect([core.lastIndex, core.termAt(3)]).toEqual([3, 3]);
  });

  test('replaces its whole configuration with that of the snapshot', () => {
    const confs = [
      confOf([1, 2, 3], { learners: [4] }),
      confOf([1, 2], { votersOutgoing: [1, 2, 3], learners: [5], learnersNext: [3], autoLeave: true }),
      // Voters become learners, learners voters, and members go.
      confOf([2, 3], { learners: [1] }),
      confOf([1, 4]),
    ];
    for (const before of confs) {
      for (const after of confs) {
        const core = new RaftCore({ ...init, conf: before });
        expect(core.restoreSnapshot({ ...meta, conf: after }, 2)).toBe(true);
        expect(core.conf).toEqual(before);
        core.appendDurable(core.ready().append?.seq ?? 0);
        expect(core.conf).toEqual(after);
        core.campaign();
        expect(core.role === 'follower').toBe(after.learners.includes(1));
      }
    }
  });

  test('accepts it even if it is not in the snapshot’s configuration, and does not campaign until added', () => {
    const fresh = new RaftCore(initOf(9, emptyConf));
    expect(fresh.restoreSnapshot(meta, 2)).toBe(true);
    fresh.appendDurable(fresh.ready().append?.seq ?? 0);
    for (let i = 0; i < 50; i++) fresh.tick();
    fresh.campaign();
    fresh.step({ type: 'timeoutNow', group: 0, from: 2, to: 9, term: fresh.term });
    expect([fresh.role, fresh.ready().send]).toMatchObject(['follower', [{ type: 'appendResponse', index: 10 }]]);
    // The change that adds it is behind the snapshot.
    fresh.applyConfChange({ transition: 'auto', steps: [{ op: 'addVoter', id: 9 }] }, 11);
    fresh.campaign();
    expect(fresh.role).toBe('preCandidate');
  });

  test('accepts a newer one before the first is durable, and applies nothing until the newer one is', () => {
    const core = new RaftCore(init);
    core.restoreSnapshot(meta, 2);
    const first = core.ready().append;
    core.restoreSnapshot({ ...meta, index: 20 }, 2);
    const second = core.ready().append;
    core.appendDurable(first?.seq ?? 0);
    core.step(append(20, 3, [3], 21));
    expect(core.ready().committed).toEqual([]);
    core.appendDurable(second?.seq ?? 0);
    expect(core.ready().committed.map((entry) => entry.index)).toEqual([21]);
  });

  test('acknowledges it when the snapshot’s own write is durable, not when an earlier write is', () => {
    const core = new RaftCore(init);
    core.step(append(3, 2, [3, 3], 0));
    const before = core.ready().append;
    core.restoreSnapshot(meta, 2);
    const mark = core.ready().append;
    core.appendDurable(before?.seq ?? 0);
    expect(core.ready().send).toMatchObject([{ index: 5 }]);
    core.appendDurable(mark?.seq ?? 0);
    expect(core.ready().send).toMatchObject([{ index: 10 }]);
  });

  test('has a durable index of 0 until the snapshot mark is durable', () => {
    const core = new RaftCore({ ...init, entries: logOf(1, 1, 2, 2, 2, 2) });
    expect(core.durableIndex).toBe(6);
    // Entries 4 to 6 are of another log than the snapshot.
    expect(core.restoreSnapshot({ ...meta, index: 4, term: 3 }, 2)).toBe(true);
    expect(core.durableIndex).toBe(0);
    core.appendDurable(core.ready().append?.seq ?? 0);
    expect(core.durableIndex).toBe(4);
  });

  test('ignores a membership change from before the snapshot', () => {
    const core = new RaftCore(init);
    core.restoreSnapshot(meta, 2);
    core.appendDurable(core.ready().append?.seq ?? 0);
    expect(core.applyConfChange({ transition: 'auto', steps: [{ op: 'remove', id: 3 }] }, 9)).toEqual(meta.conf);
  });

  test('refuses it if it is the leader', () => {
    const cluster = ScriptedCluster.of(3);
    expect(cluster.elect(1).restoreSnapshot(meta, 2)).toBe(false);
    expect(cluster.core(1).isLeader).toBe(true);
  });
});

describe('compaction', () => {
  test('keeps the term of the last compacted entry, so replication continues', () => {
    const cluster = ScriptedCluster.of(3);
    const core = cluster.elect(1);
    for (let i = 0; i < 5; i++) cluster.propose(1);
    cluster.pump();
    core.compact(6);
    expect([core.firstIndex, core.termAt(6), core.termAt(5), core.entriesBytes]).toEqual([7, 1, undefined, 0]);
    const index = cluster.propose(1);
    cluster.pump();
    expect(cluster.core(3).commit).toBe(index);
  });

  test('of unapplied entries violates an invariant', () => {
    const core = new RaftCore(initOf(1, confOf([1]), { entries: logOf(1, 1) }));
    expect(() => core.compact(1)).toThrow(/invariant/);
  });
});

describe('a core that starts from stored state', () => {
  test('raises its commit index to the applied index if the stored one is lower', () => {
    const hardState = { term: 1, vote: 0, commit: 1 };
    const core = new RaftCore(initOf(1, confOf([1, 2]), { entries: logOf(1, 1, 1), hardState, applied: 3 }));
    expect(core.commit).toBe(3);
  });

  test.each([
    ['an id of 0', { id: 0 }, 'ERR_INVALID_ARGUMENT'],
    ['an electionTicks of 0', { config: { electionTicks: 0 } }, 'ERR_INVALID_ARGUMENT'],
    [
      'a heartbeatTicks as long as electionTicks',
      { config: { electionTicks: 3, heartbeatTicks: 3 } },
      'ERR_INVALID_ARGUMENT',
    ],
    [
      'an entry whose term is above the stored term',
      { entries: logOf(5), hardState: { term: 4, vote: 0, commit: 0 } },
      'ERR_CORRUPT',
    ],
    ['a commit index beyond the log', { entries: logOf(1), hardState: { term: 1, vote: 0, commit: 2 } }, 'ERR_CORRUPT'],
  ])('throws if it is given %s', (_, more, code) => {
    const base = initOf(1, confOf([1]));
    const config = { ...base.config, ...('config' in more ? more.config : {}) };
    expect(() => new RaftCore({ ...base, ...more, config })).toThrow(expect.objectContaining({ code }));
  });
});
