import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { onResponse, onSnapshotEnded } from '../../src/core/feedback.js';
import { Member, probing, replicating } from '../../src/core/member.js';
import type { Entry } from '../../src/core/messages.js';
import { changeRole, stepDown } from '../../src/core/role-change.js';
import { SendWindow } from '../../src/core/send-window.js';
import { CoreState } from '../../src/core/state.js';
import { confOf, initOf, testConfig } from './scripted-cluster.js';

function entriesOf(count: number, bytes = 1): Entry[] {
  return Array.from({ length: count }, (_, i) => ({
    term: 1,
    index: i + 1,
    kind: 'normal',
    data: new Uint8Array(bytes),
  }));
}

describe('the send window', () => {
  test('is full at maxInflightMessages, and frees acknowledged messages', () => {
    const window = new SendWindow({ maxInflightMessages: 3, maxInflightBytes: 1000 });
    for (const last of [1, 2, 3]) window.admit(last, 10);
    expect(window.full).toBe(true);
    expect(() => window.admit(4, 10)).toThrow(/invariant/);
    window.release(0);
    expect(window.messages).toBe(3);
    window.release(2);
    expect([window.messages, window.bytes, window.full]).toEqual([1, 10, false]);
    window.release(99);
    expect([window.messages, window.bytes]).toEqual([0, 0]);
  });

  test('admits one message above maxInflightBytes, and is then full', () => {
    const limits = { maxInflightMessages: 100, maxInflightBytes: 50 };
    const member = new Member(2, 1);
    member.restart(replicating(limits));
    member.recordAppend(entriesOf(1, 5000), 0);
    expect(member.status().inflightFull).toBe(true);
    member.restart(replicating(limits));
    expect(member.status()).toMatchObject({ inflightFull: false, inflightBytes: 0 });
  });

  test('matches a queue model under random admissions and releases', () => {
    const step = fc.oneof(fc.record({ add: fc.nat(20) }), fc.record({ free: fc.nat(100) }));
    fc.assert(
      fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
        const window = new SendWindow({ maxInflightMessages: 37, maxInflightBytes: 200 });
        let model: { last: number; bytes: number }[] = [];
        let last = 0;
        for (const each of steps) {
          if ('add' in each) {
            if (window.full) continue;
            window.admit(++last, each.add);
            model.push({ last, bytes: each.add });
          } else {
            window.release(each.free);
            model = model.filter((message) => message.last > each.free);
          }
          const sum = model.reduce((total, message) => total + message.bytes, 0);
          expect([window.messages, window.bytes]).toEqual([model.length, sum]);
          expect(window.full).toBe(model.length >= 37 || sum >= 200);
        }
      }),
    );
  });
});

describe('a leader’s record of a follower’s progress', () => {
  /** A leader and its record of member 2. */
  function leaderWith(state: 'probe' | 'replicate', match: number, next: number, lastIndex = 9) {
    const config = { ...testConfig, maxInflightMessages: 2 };
    const hardState = { term: 1, vote: 0, commit: 0 };
    const s = new CoreState({ ...initOf(1, confOf([1, 2, 3])), config, hardState, entries: entriesOf(lastIndex) });
    changeRole(s, { role: 'candidate' });
    changeRole(s, { role: 'leader' });
    const member = s.members.get(2)!;
    member.match = match;
    member.active = true;
    member.restart(state === 'probe' ? probing({ paused: false }) : replicating(config), next);

    /** @returns whether the response had an effect */
    function respond(index: number, reject: boolean, rejectHint = 0): boolean {
      const observe = () => JSON.stringify([member.status(), s.outbox.send.length]);
      const before = observe();
      onResponse(s, member, {
        type: 'appendResponse',
        group: 0,
        from: 2,
        to: 1,
        term: s.term,
        index,
        reject,
        rejectHint,
      });
      return observe() !== before;
    }
    const acknowledge = (index: number) => respond(index, false);
    const refuse = (index: number, hint: number) => respond(index, true, hint);
    return { s, member, acknowledge, refuse };
  }

  test('a probe with entries pauses sending, and an empty one does not', () => {
    const { member } = leaderWith('probe', 0, 5);
    member.recordAppend(entriesOf(0), 3);
    expect(member.flow.paused).toBe(false);
    member.recordAppend(entriesOf(2), 3);
    expect([member.flow.paused, member.next]).toEqual([true, 5]);
    member.setPaused(false);
    expect(member.flow.paused).toBe(false);
  });

  test('sending pauses when the send window is full, and resumes with the first acknowledgement', () => {
    const { member, acknowledge } = leaderWith('replicate', 4, 5, 8);
    member.recordAppend(entriesOf(3), 4);
    expect([member.next, member.flow.paused]).toEqual([8, false]);
    member.recordAppend(entriesOf(1), 4);
    expect([member.next, member.flow.paused]).toEqual([9, true]);
    expect(acknowledge(7)).toBe(true);
    expect(member.flow.paused).toBe(false);
  });

  test('an acknowledgement above the match index advances match and next, and a repeated one does nothing', () => {
    const { member, acknowledge } = leaderWith('replicate', 4, 5);
    expect(acknowledge(4)).toBe(false);
    expect(acknowledge(9)).toBe(true);
    expect([member.match, member.next]).toEqual([9, 10]);
  });

  test('a late rejection never lowers the next index to the match index or below', () => {
    const { member, refuse } = leaderWith('replicate', 5, 9);
    expect(refuse(5, 5)).toBe(false);
    expect(refuse(4, 0)).toBe(false);
    expect(refuse(8, 2)).toBe(true);
    expect(member.next).toBe(6);
  });

  test('a rejection of an acknowledged index does not trigger another probe', () => {
    const { member, refuse } = leaderWith('probe', 5, 6);
    member.setPaused(true);
    expect(refuse(5, 2)).toBe(false);
    expect([member.next, member.flow.paused]).toEqual([6, true]);
  });

  test('a rejection of the latest probe lowers the next index by its hint; other rejections are ignored', () => {
    const { member, refuse } = leaderWith('probe', 2, 9);
    expect(refuse(7, 3)).toBe(false);
    expect(refuse(8, 5)).toBe(true);
    expect(member.next).toBe(6);
    expect(refuse(5, 0)).toBe(true);
    expect(member.next).toBe(3);
  });

  test('probing resumes after the snapshot’s index if its transfer succeeds, else after the match index', () => {
    const { s, member } = leaderWith('probe', 1, 2);
    member.recordSnapshot(10);
    expect([member.flow.paused, member.next]).toEqual([true, 11]);
    onSnapshotEnded(s, 2, true);
    // As the next heartbeat response does.
    member.setPaused(false);
    expect([member.flow.paused, member.next, member.status().pendingSnapshot]).toEqual([false, 11, 0]);
    member.recordSnapshot(20);
    onSnapshotEnded(s, 2, false);
    expect(member.next).toBe(2);
  });

  test('an acknowledgement triggers an append only if the follower lacks a commit index that it can use', () => {
    const { s, member, acknowledge } = leaderWith('replicate', 4, 6, 9);
    /** Whether an acknowledgement causes an append, if the commit index is `commit`. */
    function tells(commit: number, index: number): boolean {
      s.log.raiseCommit(commit);
      expect(acknowledge(index)).toBe(true);
      return s.outbox.send.splice(0).length > 0;
    }
    // A full window keeps entry 9 back, so that only the commit index can cause an append.
    const limits = { maxInflightMessages: 1, maxInflightBytes: 1000 };
    member.restart(replicating(limits), 6);
    member.recordAppend(entriesOf(3), 5);
    expect(tells(5, 5)).toBe(false);
    expect(tells(7, 6)).toBe(true);
    member.recordAppend([], 8);
    expect(tells(9, 7)).toBe(false);
    // The append that carried the commit index may have been lost once the member is probed again.
    member.restart(probing({ paused: false }));
    expect(member.announcedCommit).toBe(7);
    expect(tells(9, 8)).toBe(true);
  });

  test('is reset when the leader steps down', () => {
    const { s, member } = leaderWith('replicate', 5, 6, 6);
    member.active = true;
    member.vote = 'granted';
    member.readAck = 9;
    member.recordAppend(entriesOf(1), 5);
    stepDown(s);
    const after = s.members.get(2)!;
    expect(after.status()).toMatchObject({
      state: 'probe',
      match: 0,
      next: 7,
      recentActive: false,
      paused: false,
      inflightMessages: 0,
    });
    expect([after.vote, after.readAck]).toEqual(['pending', 0]);
  });
});
