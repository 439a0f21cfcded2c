import { describe, expect, it } from 'vitest';
import { encodeConfChange } from '../../src/core/conf-change.js';
import { RaftCore } from '../../src/index.js';
import { decodeHint, encodeHint, type ElectionHint } from '../../src/node/election-hints.js';
import { decodeCommandList, encodeCommandList } from '../../src/node/entry-batch.js';
import { confOf, initOf, logOf } from '../core/scripted-cluster.js';
import { command, DriverWorld, type TestMember } from './driver-world.js';

/** Cuts the link from the leader once a member has an entry, so that it does not learn of the commit. */
function cutBeforeCommit(world: DriverWorld, leader: TestMember, member: TestMember, index: number): void {
  world.until('the entry has arrived', () => member.node.status().lastIndex >= index);
  world.network.cut(leader.id, member.id);
}

describe('a voter that missed the commit of another member’s demotion', () => {
  it.each([1, 2, 3])(
    'is elected after the leader dies, although the demoted member has a longer log (seed %i)',
    (seed) => {
      const world = new DriverWorld(4, seed);
      const leader = world.leader();
      world.run(500);
      const [demoted, ...voters] = world.members.filter((each) => each !== leader) as [TestMember, ...TestMember[]];
      const index = leader.node.commitIndex + 1;
      leader.node.changeMembership({ transition: 'auto', steps: [{ op: 'addLearner', id: demoted.id }] }, []);
      for (const voter of voters) cutBeforeCommit(world, leader, voter, index);
      leader.node.submit([command('only on the demoted member')]);
      world.run(50);
      world.kill(leader);
      expect(demoted.node.status()).toMatchObject({ commit: index, lastIndex: index + 1 });
      expect(voters.map(({ node }) => node.commitIndex)).toEqual([index - 1, index - 1]);
      const next = world.leader();
      expect(voters).toContain(next);
      expect(next.notices).toContainEqual({ type: 'hint', action: 'commit' });
    },
  );
});

describe('an election hint, which reports that a membership change is committed,', () => {
  const change = encodeConfChange({ transition: 'auto', steps: [{ op: 'addLearner', id: 3 }] }, new Uint8Array(0));
  /** Entry 2 of three is a membership change. */
  const follower = (): RaftCore => {
    const entries = logOf(1, 2, 2).map((e) => (e.index === 2 ? { ...e, kind: 'conf' as const, data: change } : e));
    return new RaftCore(initOf(1, confOf([1, 2, 3]), { entries }));
  };

  it('advances the commit index of a campaigning member, and makes it a follower again', () => {
    const core = follower();
    core.campaign();
    expect(core.learnCommit({ index: 3, term: 2 }, 2)).toBe(true);
    expect(core.status()).toMatchObject({ commit: 3, role: 'follower', term: 2 });
  });

  it('is not needed if a snapshot reports the commit: that also ends the campaign', () => {
    const core = follower();
    core.campaign();
    core.restoreSnapshot({ index: 3, term: 2, conf: confOf([1, 2]), size: 0 }, 2);
    expect(core.status()).toMatchObject({ commit: 3, role: 'follower' });
  });

  it.each([
    ['the local entry at its index has another term', { index: 3, term: 1 }, 2],
    ['the local log ends before its index', { index: 4, term: 2 }, 2],
    ['its sender is in a later term', { index: 3, term: 2 }, 3],
    ['it commits no membership change', { index: 1, term: 1 }, 2],
  ])('is ignored if %s', (_, entry, term) => {
    const core = follower();
    expect([core.learnCommit(entry, term), core.commit]).toEqual([false, 0]);
  });
});

describe('the encoding of an election hint', () => {
  const hint: ElectionHint = { term: 3, commit: { index: 9, term: 2 }, stampMs: 70, logTimeMs: 80, sure: true };

  it('round-trips, and cannot be decoded as a command list', () => {
    expect(decodeHint(encodeHint(hint))).toEqual(hint);
    const projected = { ...hint, projection: { logTimeMs: 70_000, wallMs: 1_800_000_000_000 } };
    expect(decodeHint(encodeHint(projected))).toEqual(projected);
    expect(decodeHint(encodeHint({ ...hint, projection: { logTimeMs: Infinity, wallMs: 0 } }))).toEqual(hint);
    expect(() => decodeCommandList(encodeHint(hint))).toThrow(/runs past the end/);
    expect(decodeHint(encodeCommandList([new Uint8Array(100)]))).toBeUndefined();
  });

  it('tolerates trailing bytes, but rejects a truncated hint or an invalid log time', () => {
    const bytes = encodeHint(hint);
    expect(decodeHint(Uint8Array.of(...bytes, 1))).toEqual(hint);
    expect(decodeHint(bytes.subarray(0, -1))).toBeUndefined();
    for (const logTimeMs of [Number.NaN, Infinity, -1])
      expect(decodeHint(encodeHint({ ...hint, logTimeMs }))).toBeUndefined();
  });
});
