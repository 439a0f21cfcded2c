import { SeededRandom } from '@coterie/raft/testing';
import { describe, expect, it } from 'vitest';
import {
  encodeOpenSession,
  encodeSkip,
  encodeTouch,
  encodeWrite,
  type Operation,
  replicatedLimits,
  type WriteRequest,
} from '@coterie/kv/commands';
import { DuplicateFilter } from '../../src/session/duplicate-filter.js';
import { MemoryStore } from '../machine/memory-store.js';
import { settle } from '../machine/virtual-clock.js';
import { Process, WriteCluster } from './write-cluster.js';

const session = 7;
const resendMs = 1_000;
const put = (sequence: number, of = session) =>
  encodeWrite(of, sequence, 1, { kind: 'put', key: 'k', value: Buffer.from('v'), prev: false });

/** The sequences among these that the filter accepts. */
const takenOf = (taken: DuplicateFilter, sequences: readonly number[]) =>
  sequences.filter((sequence) => taken.take(put(sequence)));

describe("a leader's duplicate filter", () => {
  it('starts a new log entry for the command that apply postponed most often, until it is applied', () => {
    const filter = new DuplicateFilter();
    const starting = () => [7, 8].filter((of) => filter.startsEntry(put(5, of)));
    filter.gap(7, 5, 6);
    expect(starting()).toEqual([]);
    for (const of of [7, 8, 8]) filter.gap(of, 5, 5);
    filter.settled(8, 4);
    expect(starting()).toEqual([8]);
    filter.settled(8, 5);
    filter.gap(7, 5, 5);
    expect(starting()).toEqual([7]);
  });

  it('drops resent commands, and accepts the new ones among them', () => {
    const taken = new DuplicateFilter();
    expect(takenOf(taken, [1, 2, 3])).toEqual([1, 2, 3]);
    expect(takenOf(taken, [1, 2, 3, 4, 3, 5])).toEqual([4, 5]);
  });

  it('accepts missing earlier commands, and then the resends of those that follow them', () => {
    const taken = new DuplicateFilter();
    expect(takenOf(taken, [5, 6])).toEqual([5, 6]);
    expect(takenOf(taken, [3, 4, 5, 6, 7])).toEqual([3, 4, 5, 6, 7]);
    expect(takenOf(taken, [3, 7])).toEqual([]);
  });

  it('accepts commands after a sequence gap, and accepts their resends once the gap is filled', () => {
    const taken = new DuplicateFilter();
    expect(takenOf(taken, [1, 2, 4, 5])).toEqual([1, 2, 4, 5]);
    // 4 and 5 are refused without 3, so that all of them must go once more.
    expect(takenOf(taken, [3, 4, 5])).toEqual([3, 4, 5]);
  });

  it('does not treat the same sequence number in another session as a duplicate', () => {
    const taken = new DuplicateFilter();
    expect(taken.take(put(1, 7))).toBe(true);
    expect(taken.take(put(1, 8))).toBe(true);
    expect(taken.take(put(1, 7))).toBe(false);
    expect(taken.take(encodeSkip(8, 1, 1))).toBe(false);
    // Ids beyond 32 bits, which differ in the high part alone.
    expect(taken.take(put(1, 2 ** 40 + 7))).toBe(true);
    expect(taken.take(put(2 ** 40 + 1, 7))).toBe(true);
  });

  it('forgets a session that is postponed, ended or opened, and all sessions in a new term', () => {
    const taken = new DuplicateFilter();
    takenOf(taken, [1, 2]);
    taken.gap(session, 1, 1);
    expect(takenOf(taken, [1, 2])).toEqual([1, 2]);
    taken.ended(session);
    expect(takenOf(taken, [2])).toEqual([2]);
    taken.opened('0123456789abcdef', session);
    expect(takenOf(taken, [2])).toEqual([2]);
    taken.forget();
    expect(takenOf(taken, [2])).toEqual([2]);
  });

  // After a lost frame, thousands of later commands are refused, one entry each. If each refusal made the leader forget
  // the resent commands, it would accept the whole window again at every resend.
  it('keeps dropping resent commands while apply reports gaps for their earlier copies', () => {
    const taken = new DuplicateFilter();
    takenOf(taken, [1, 4, 5]);
    taken.gap(session, 2, 4);
    expect(takenOf(taken, [2, 3, 4, 5])).toEqual([2, 3, 4, 5]);
    taken.gap(session, 2, 5);
    expect(takenOf(taken, [2, 3, 4, 5, 6])).toEqual([6]);
    // Apply postpones the expected command, whichever copy of it has arrived.
    taken.gap(session, 3, 3);
    expect(takenOf(taken, [3, 4])).toEqual([3, 4]);
    // The missing command is not in the run, or the whole run was applied.
    taken.gap(session, 2, 3);
    expect(takenOf(taken, [3, 4])).toEqual([3, 4]);
    taken.gap(session, 5, 6);
    expect(takenOf(taken, [3, 4])).toEqual([3, 4]);
  });

  it('always accepts unreadable commands and those without a sequence number', () => {
    const taken = new DuplicateFilter();
    const others = [
      encodeOpenSession('0123456789abcde'),
      encodeTouch(session, 1),
      new Uint8Array(),
      put(1).subarray(0, 19),
    ];
    for (const command of [...others, ...others]) expect(taken.take(command)).toBe(true);
    const unknown = put(1);
    unknown[0] = 2;
    expect([taken.take(unknown), taken.take(unknown)]).toEqual([true, true]);
  });

  it('drops a repeated command to open a session until apply has answered the first', () => {
    const taken = new DuplicateFilter();
    const [one, other] = ['0123456789abcdef', '0123456789abcdeg'] as const;
    const take = (nonce: string) => taken.take(encodeOpenSession(nonce));
    expect([take(one), take(one), take(other), take(other)]).toEqual([true, false, true, false]);
    taken.opened(one, undefined);
    expect([take(one), take(other)]).toEqual([true, false]);
    taken.forget();
    expect([take(one), take(other)]).toEqual([true, true]);
  });

  it('remembers no more sessions than the session limit', () => {
    const taken = new DuplicateFilter();
    for (let id = 1; id <= replicatedLimits.sessions; id++) taken.take(put(1, id));
    expect(taken.take(put(1, 1))).toBe(false);
    taken.take(put(1, replicatedLimits.sessions + 1));
    expect(taken.take(put(1, 1))).toBe(true);
  });
});

/** A leader with a filter, and a follower that applies at its own pace and whose frames arrive at once. */
function setUp() {
  const cluster = new WriteCluster(new SeededRandom(2));
  const { leader } = cluster;
  const taken = new DuplicateFilter();
  leader.machine.listen(taken);
  const queue: Uint8Array[] = [];
  const receive = (commands: readonly Uint8Array[]) => {
    for (const command of commands) if (taken.take(command)) queue.push(command);
  };
  const follower = new Process(cluster, new MemoryStore(), {
    random: new SeededRandom(1),
    resendMs,
    submit: (commands) => {
      receive(commands);
      return { ok: true };
    },
  });
  /** Commits what is queued as one entry; nobody applies it yet. */
  const commit = () => {
    const { log, clock } = cluster;
    log.push({ index: log.length + 1, term: 1, stampMs: clock.now(), wallMs: 0, commands: queue.splice(0) });
  };
  const all = async () => {
    commit();
    leader.applyAll();
    follower.applyAll();
    await settle();
  };
  return { cluster, leader, follower, queue, receive, commit, all };
}

const putOf = (key: string): Operation & WriteRequest => ({ kind: 'put', key, value: new Uint8Array(), prev: false });

/**
 * The time in ms from the leader's postponing a command until that command is in its queue again.
 */
async function putOff(leaderFirst: boolean): Promise<number> {
  const { cluster, leader, follower, queue, commit, all } = setUp();
  void follower.proposer.write(putOf('first'));
  await all();
  for (const prefix of ['a/', 'b/']) {
    for (let at = 0; at < 6_000; at += 100) {
      const success = Array.from({ length: 100 }, (_, i) => putOf(`${prefix}${at + i}`));
      void follower.proposer.write({ kind: 'txn', compare: [], success, failure: [] });
    }
  }
  await all();
  cluster.clock.advance(100);
  expect(follower.proposer.open).toBe(0);
  for (const prefix of ['a', 'b', 'c'])
    void follower.proposer.write({ kind: 'delete', range: { start: `${prefix}/`, end: `${prefix}0` }, prev: false });
  commit();
  (leaderFirst ? leader : follower).applyAll();
  (leaderFirst ? follower : leader).applyAll();
  for (let ms = 0; ms < 10_000; ms += 25) {
    if (queue.length > 0) return ms;
    cluster.clock.advance(25);
  }
  return Infinity;
}

describe('a leader that filters duplicates from a follower', () => {
  it('promptly accepts the resend of a command that apply has postponed', async () => {
    expect(await putOff(true)).toBe(0);
    // The first resend arrives before the leader has applied and is dropped. A second one follows soon.
    expect(await putOff(false)).toBeLessThanOrEqual(resendMs / 8 + 25);
  });

  it('accepts a write after an unreadable command with the same sequence number', async () => {
    const { cluster, follower, receive, all } = setUp();
    void follower.proposer.write(putOf('first'));
    await all();
    await all();
    // An unreadable skip with a trailing byte, and with the sequence number of the next command.
    receive([Uint8Array.from([...encodeSkip(follower.proposer.session, 2, 1), 0])]);
    await all();
    let done = false;
    void follower.proposer.write(putOf('second'), { timeoutMs: 0 }).then(() => (done = true));
    cluster.clock.advance(resendMs);
    await all();
    expect(done).toBe(true);
  });

  it('accepts a write whose sequence number was used before its session opened', async () => {
    const { cluster, follower, receive, all } = setUp();
    receive([put(1, 2), put(2, 2)]);
    await all();
    let done = false;
    void follower.proposer.write(putOf('first'), { timeoutMs: 0 }).then(() => (done = true));
    await all();
    expect(follower.proposer.session).toBe(2);
    cluster.clock.advance(resendMs);
    await all();
    expect(done).toBe(true);
  });
});
