import { type CoterieError } from '@coterie/errors';
import { SeededRandom } from '@coterie/raft/testing';
import { describe, expect, test } from 'vitest';
import {
  encodeCloseSession,
  encodeOpenSession,
  encodeWrite,
  featureLevels,
  replicatedLimits,
} from '@coterie/kv/commands';
import { closeSession } from '../../src/session/close-session.js';
import { emptyImage, MemoryStore } from '../machine/memory-store.js';
import { put, Replica } from '../machine/replica.js';
import { settle } from '../machine/virtual-clock.js';
import { Process, WriteCluster } from './write-cluster.js';

const atLevel = (featureLevel: number) => ({ ...emptyImage, state: { ...emptyImage.state, featureLevel } });
const { endings } = featureLevels;
const minute = 60_000;

/** A replica to which entries are given one by one. */
function logOf(level: number = endings) {
  const replica = new Replica(atLevel(level));
  let index = 0;
  let stampMs = 0;
  return {
    replica,
    pass: (ms: number) => void (stampMs += ms),
    append: (...commands: Uint8Array[]) => {
      replica.apply({ index: ++index, term: 1, stampMs, wallMs: 0, commands });
      return index;
    },
    sessions: () => [...Array(index + 1).keys()].filter((id) => replica.machine.sessions.has(id)),
  };
}
const nonce = (owner: string, run: number): string => owner.padEnd(8, '.') + String(run).padStart(8, '0');

describe('a session', () => {
  test('closes only after its last write is applied, and refuses later writes', () => {
    const { append, sessions, replica } = logOf();
    const session = append(encodeOpenSession(nonce('a', 1)));
    // A gap: the write before it was lost on the way, and comes again.
    append(encodeCloseSession(session, 2, 1));
    expect(sessions()).toEqual([session]);
    append(encodeWrite(session, 1, 1, put('a')), encodeCloseSession(session, 2, 1));
    expect(sessions()).toEqual([]);
    expect(replica.machine.revision).toBe(2);
    append(encodeWrite(session, 3, 1, put('b')));
    expect(replica.machine.revision).toBe(2);
    expect(replica.told.at(-1)).toEqual(['ended', session]);
  });

  test('of a killed process ends when the next process on its directory opens a session', () => {
    const { append, sessions } = logOf();
    const other = append(encodeOpenSession(nonce('b', 1)));
    let last = 0;
    for (let run = 0; run < 3; run++) last = append(encodeOpenSession(nonce('a', run)));
    expect(sessions()).toEqual([other, last]);
    // A duplicate of the open command ends no session.
    append(encodeOpenSession(nonce('a', 2)));
    expect(sessions()).toEqual([other, last]);
  });

  test('is evicted from a full table after minutes without contact, the longest idle first', () => {
    const { append, sessions, pass, replica } = logOf();
    const first = append(encodeOpenSession(nonce('first', 0)));
    pass(1000);
    for (let at = 1; at < replicatedLimits.sessions; at++) append(encodeOpenSession(nonce(`p${at}`, 0)));
    append(encodeOpenSession(nonce('more', 0)));
    expect(replica.told.at(-1)).toEqual(['opened', nonce('more', 0), undefined, true]);
    pass(replicatedLimits.sessionSilentMs - 1000);
    const more = append(encodeOpenSession(nonce('more', 0)));
    expect(replica.told.at(-1)).toEqual(['opened', nonce('more', 0), more]);
    expect(sessions()).toHaveLength(replicatedLimits.sessions);
    expect(sessions()).not.toContain(first);
    // The other sessions had their last contact a second later.
    append(encodeOpenSession(nonce('again', 0)));
    expect(replica.told.at(-1)?.[2]).toBe(undefined);
  });

  test("is not ended by closeSession or by its process's restart below the required feature level", () => {
    const { append, sessions, replica } = logOf(endings - 1);
    const one = append(encodeOpenSession(nonce('a', 1)));
    const two = append(encodeOpenSession(nonce('a', 2)));
    append(encodeCloseSession(two, 1, 1));
    expect(sessions()).toEqual([one, two]);
    // The result must equal that of earlier builds, for which the command is unreadable.
    const unreadable = logOf(endings - 1);
    unreadable.append(encodeOpenSession(nonce('a', 1)));
    unreadable.append(encodeOpenSession(nonce('a', 2)));
    unreadable.append(Uint8Array.of(1, 99));
    expect(replica.machine.stateHash()).toEqual(unreadable.replica.machine.stateHash());
  });
});

describe('a process', () => {
  const setUp = (seed = 1) => {
    const cluster = new WriteCluster(new SeededRandom(seed), atLevel(endings));
    const start = (owner: string, run: number) =>
      new Process(cluster, new MemoryStore(atLevel(endings)), { random: new SeededRandom(run), owner });
    const deliver = (...processes: Process[]) => {
      do {
        while (cluster.onTheWay > 0) cluster.commit();
        for (const process of processes) process.applyAll();
      } while (cluster.onTheWay > 0);
    };
    const sessions = () => {
      const ids = cluster.log.map(({ index }) => index);
      return ids.filter((id) => cluster.leader.machine.sessions.has(id)).length;
    };
    const leaving = (process: Process) =>
      closeSession({
        machine: process.machine,
        proposer: process.proposer,
        logTimeMs: () => cluster.clock.now(),
        submit: (commands) => cluster.submit(commands),
      });
    return { cluster, start, deliver, sessions, leaving };
  };

  test('that closes finishes its pending writes, refuses new ones and ends its session', async () => {
    const { start, deliver, sessions, leaving, cluster } = setUp();
    const process = start('directory', 1);
    const written = [process.proposer.write(put('a')), process.proposer.write(put('b'))];
    const left = leaving(process);
    await expect(process.proposer.write(put('c'))).rejects.toMatchObject({
      code: 'ERR_CLOSED',
      outcome: 'not-applied',
    });
    // Lost with a leader: it is sent again.
    cluster.dropAll();
    process.proposer.leaderChanged();
    for (let at = 0; at < 100 && cluster.onTheWay === 0; at++) cluster.clock.advance(25);
    deliver(process);
    await left;
    expect((await Promise.all(written)).map(({ revision }) => revision)).toEqual([2, 3]);
    expect(sessions()).toBe(0);
    process.proposer.close();
  });

  test('that is killed again and again leaves one session, and one that only reads leaves none', async () => {
    const { start, deliver, sessions, leaving, cluster } = setUp();
    for (let run = 0; run < 20; run++) {
      const process = start('directory', run);
      deliver(process);
      const written = process.proposer.write(put('a', String(run)));
      deliver(process);
      await written;
      process.proposer.close();
      expect(sessions()).toBe(1);
    }
    const entries = cluster.log.length;
    const reader = start('another one', 99);
    deliver(reader);
    await leaving(reader);
    expect([sessions(), cluster.log.length]).toEqual([1, entries]);
  });

  test('that finds the session table full gets an error with the limit instead of a timeout', async () => {
    const { cluster, start, deliver } = setUp();
    for (let at = 0; at < replicatedLimits.sessions; at++) cluster.append([encodeOpenSession(nonce(`p${at}`, 0))]);
    const process = start('late', 1);
    const fate = process.proposer.write(put('a'), { timeoutMs: 3000 }).catch((error: unknown) => error);
    for (let at = 0; at < 200; at++) {
      deliver(process);
      cluster.clock.advance(25);
      await settle();
    }
    const error = (await fate) as CoterieError;
    expect(error).toMatchObject({ code: 'ERR_OVERLOADED', outcome: 'not-applied' });
    expect(error.message).toContain(String(replicatedLimits.sessions));
    // Idle sessions are eventually evicted, without an operator's action.
    cluster.clock.advance(6 * minute);
    const written = process.proposer.write(put('a'), { timeoutMs: minute });
    for (let at = 0; at < 200; at++) {
      deliver(process);
      cluster.clock.advance(25);
    }
    expect((await written).revision).toBe(2);
    process.proposer.close();
  });
});
