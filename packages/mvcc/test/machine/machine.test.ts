import { describe, expect, test } from 'vitest';
import { encodeWrite, keyAlone, type RawEntry, replicatedLimits } from '@coterie/kv/commands';
import { LogWriter } from './log-writer.js';
import { cluster, deleteAll, put, Replica, value } from './replica.js';

describe('applying log entries', () => {
  test('unreadable commands are skipped, and an unreadable write uses up its sequence number', () => {
    const writer = new LogWriter();
    const unreadable = new Uint8Array(encodeWrite(1, 1, 1, put('a')));
    unreadable[20] = 200;
    writer.append([Uint8Array.of(9, 9, 9), new Uint8Array(0), unreadable, encodeWrite(1, 2, 1, put('b'))]);
    const { told, machine } = new Replica().apply(...writer.log);
    expect(told.slice(1)).toMatchObject([
      ['settled', 1, 1, { kind: 'refused', code: 'ERR_CORRUPT' }],
      ['settled', 1, 2, { revision: 2 }],
    ]);
    expect(machine.revision).toBe(2);
  });

  test('log time never decreases, even with earlier or non-finite timestamps', () => {
    const replica = new Replica();
    const stamps = [5, 3, Number.POSITIVE_INFINITY, NaN, 7, 0];
    const seen = stamps.map((stampMs, at) => {
      replica.apply({ index: at + 1, term: 1, stampMs, wallMs: 0, commands: [] });
      return replica.machine.logTimeMs();
    });
    expect(seen).toEqual([5, 5, 5, 5, 7, 7]);
  });

  test('applying an entry out of order throws', () => {
    const writer = new LogWriter();
    const entry = writer.write(put('a'));
    const { machine } = new Replica();
    expect(() => machine.apply(entry)).toThrow(/in order/);
  });

  test('a range read returns a full page after deletes earlier in the same entry', () => {
    const writer = new LogWriter();
    for (let at = 0; at < 40; at++) writer.write(put(`k${String(at).padStart(2, '0')}`));
    const range = { start: 'k' };
    const read = { kind: 'range', range, limit: 3, reverse: false, keysOnly: true, countOnly: false } as const;
    const deletes = Array.from(
      { length: 10 },
      (_, at) => ({ kind: 'delete', range: keyAlone(`k0${at}`), prev: false }) as const,
    );
    writer.write(...deletes, deleteAll('k10', 'k20'), { kind: 'txn', compare: [], success: [read], failure: [] });
    writer.write(deleteAll('k20', 'k30'), {
      kind: 'txn',
      compare: [],
      success: [{ kind: 'delete', range: keyAlone('k30'), prev: false }, read],
      failure: [],
    });
    const { told } = new Replica().apply(...writer.log);
    const keys = told
      .filter(([what]) => what === 'settled')
      .map(([, , , outcome]) => outcome as { results?: { entries?: RawEntry[] }[] })
      .flatMap(({ results }) => results ?? [])
      .flatMap(({ entries }) => entries?.map(({ key }) => key) ?? []);
    expect(keys).toEqual(['k20', 'k21', 'k22', 'k31', 'k32', 'k33']);
  });

  test('after an entry reaches its limit on deletes, the next range delete and later commands must be resent', () => {
    const writer = new LogWriter();
    const count = replicatedLimits.changesPerRevision;
    for (let at = 0; at < count + 20; at += 100) {
      const success = Array.from(
        { length: 100 },
        (_, of) =>
          ({ kind: 'put', key: `k${String(at + of).padStart(6, '0')}`, value: value(''), prev: false }) as const,
      );
      writer.write({ kind: 'txn', compare: [], success, failure: [] });
    }
    const replica = new Replica().apply(...writer.log);
    replica.told.length = 0;
    const last = `k${String(count).padStart(6, '0')}`;
    replica.apply(
      writer.write(deleteAll('k', last), deleteAll(last, `${last}\x01`), put('z'), deleteAll('z'), put('y')),
    );
    expect(replica.told.map(([what, , sequence]) => [what, sequence])).toEqual([
      ['settled', writer.sequence - 4],
      ['settled', writer.sequence - 3],
      ['settled', writer.sequence - 2],
      ['gap', writer.sequence - 1],
      ['gap', writer.sequence - 1],
    ]);
  });
});

describe('the cluster configuration', () => {
  test('survives a restart with the same state hash', () => {
    const replica = new Replica();
    expect(replica.machine.cluster()).toBeUndefined();
    replica.machine.applyCluster({ index: 1, term: 3 }, cluster);
    expect(replica.machine.applied()).toEqual({ index: 1, term: 3 });
    const again = new Replica(replica.store.checkpoint());
    expect(again.machine.cluster()).toEqual(cluster);
    expect(again.machine.applied()).toEqual({ index: 1, term: 3 });
    expect(again.machine.stateHash()).toEqual(replica.machine.stateHash());
  });
});

describe('installing a snapshot', () => {
  test('replaces state and sessions, and open watches and waiting reads continue from it', async () => {
    const writer = new LogWriter();
    const behind = new Replica().apply(...writer.log);
    const { machine } = behind;
    const stream = machine.watch({
      ranges: [keyAlone('a')],
      prev: false,
      initial: false,
      progress: false,
      overflow: 'resume',
    });
    await stream.next();
    const waiting = machine.waitForRevision(4);
    for (const text of ['1', '2', '3']) writer.write(put('a', text));
    const ahead = new Replica().apply(...writer.log);
    behind.store.incoming = ahead.store.checkpoint();
    machine.installSnapshot({ index: 4, term: 1, conf: cluster.conf, size: 0 });
    await waiting;
    expect(machine.stateHash()).toEqual(ahead.machine.stateHash());
    expect(machine.sessions.lastSequence(1)).toBe(3);
    expect(behind.told.at(-1)).toEqual(['rebound']);
    const revisions: number[] = [];
    while (revisions.length < 3) revisions.push(...(await stream.next())!.map(({ revision }) => revision));
    expect(revisions).toEqual([2, 3, 4]);
    const next = writer.write(put('a', '4'));
    expect(behind.apply(next).machine.stateHash()).toEqual(ahead.apply(next).machine.stateHash());
    expect(await stream.next()).toMatchObject([{ revision: 5 }]);
  });
});
