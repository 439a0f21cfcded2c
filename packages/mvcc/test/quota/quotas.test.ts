import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  keyAlone,
  type KeyRequest,
  newestFeatureLevel,
  prefixRange,
  replicatedLimits,
  type WriteRequest,
} from '@coterie/kv/commands';
import { Quotas } from '../../src/apply/quota/quotas.js';
import { refusingQuota } from '../../src/apply/quota/refusing-quota.js';
import { entryBytes } from '../../src/apply/txn/record.js';
import { aLeaseRequest, aRequest, aSetting } from '../../../kv/test/command/request-arbitrary.js';
import { LogWriter } from '../machine/log-writer.js';
import { emptyImage } from '../machine/memory-store.js';
import { cluster, put, Replica, value } from '../machine/replica.js';

const level2 = { ...emptyImage, state: { ...emptyImage.state, featureLevel: 2 } };

const setQuota = (prefix: string, bytes: number): WriteRequest => ({
  kind: 'setQuota',
  prefix,
  bytes,
  range: prefixRange(prefix),
});

/** A replica, and the outcomes of what it is told to write. */
class Writing {
  readonly replica: Replica;
  readonly writer = new LogWriter();

  constructor(image = level2) {
    this.replica = new Replica(image).apply(this.writer.log[0]!);
  }

  get machine() {
    return this.replica.machine;
  }

  /** @returns the code of its refusal, or 'ok' */
  write(request: WriteRequest): string {
    this.replica.apply(this.writer.write(request));
    const [what, , , outcome] = this.replica.told.at(-1) as [string, number, number, { kind: string; code?: string }];
    expect(what).toBe('settled');
    return outcome.code ?? 'ok';
  }

  /** As a leader does it: until nothing is left to be counted. @returns how many commands it took */
  countAll(): number {
    for (let steps = 0; ; steps++) {
      const due = this.machine.quotaCounts();
      if (due.length === 0) return steps;
      for (const request of due) this.write(request);
    }
  }

  async recount(prefix = ''): Promise<number> {
    const entries = await this.replica.entries();
    return entries.filter(({ key }) => key.startsWith(prefix)).reduce((sum, e) => sum + entryBytes(e.key, e), 0);
  }

  use(prefix: string) {
    return this.machine.quotas().find((quota) => quota.prefix === prefix);
  }
}

describe('live bytes', () => {
  test('equal a recount, in total and per prefix, after random writes and quota changes', async () => {
    await fc.assert(
      fc.asyncProperty(
        fc.array(fc.oneof({ weight: 4, arbitrary: aRequest }, { weight: 2, arbitrary: aLeaseRequest }, aSetting), {
          maxLength: 40,
          size: 'max',
        }),
        async (requests) => {
          const writing = new Writing();
          for (const request of requests) writing.replica.apply(writing.writer.write(request));
          expect(writing.machine.liveBytes).toBe(await writing.recount());
          writing.countAll();
          for (const { prefix, used, counting } of writing.machine.quotas()) {
            expect({ prefix, used, counting }).toEqual({
              prefix,
              used: await writing.recount(prefix),
              counting: false,
            });
          }
        },
      ),
      { numRuns: 300 },
    );
  });

  test('are restored from a checkpoint, along with the quotas and an unfinished count of their usage', async () => {
    const writing = new Writing();
    for (let at = 0; at <= replicatedLimits.quotaCountEntries; at++)
      writing.write(put(`k${String(at).padStart(5, '0')}`));
    writing.write(setQuota('', 1_000_000));
    writing.write(setQuota('k', 7));
    expect(writing.use('k')).toMatchObject({ counting: true, bytes: 7 });
    const again = new Replica(writing.replica.store.checkpoint());
    expect(again.machine.quotas()).toEqual(writing.machine.quotas());
    expect(again.machine.quotaCounts()).toEqual(writing.machine.quotaCounts());
    expect(again.machine.liveBytes).toBe(await writing.recount());
  });
});

describe('a quota', () => {
  const size = (key: string, text: string): number => entryBytes(key, { value: value(text) });

  test('on a prefix limits only its keys, and a key under nested prefixes counts for both', () => {
    const writing = new Writing();
    writing.write(setQuota('a', 2 * size('a/x', '1')));
    writing.write(setQuota('a/', size('a/x', '1')));
    expect(writing.write(put('a/x', '1'))).toBe('ok');
    expect(writing.write(put('a/y', '1'))).toBe('ERR_NO_SPACE');
    expect(writing.write(put('ax', '1'))).toBe('ok');
    expect(writing.write(put('ay', '12'))).toBe('ERR_NO_SPACE');
    expect(writing.write(put('b', '1'.repeat(500)))).toBe('ok');
    expect(writing.use('a')).toMatchObject({ used: size('a/x', '1') + size('ax', '1') });
    writing.write({ kind: 'removeQuota', prefix: 'a/' });
    writing.write({ kind: 'removeQuota', prefix: 'a' });
    expect(writing.write(put('a/y', '1'))).toBe('ok');
    expect(writing.machine.quotas()).toHaveLength(1);
  });

  test('refuses the whole of a transaction that exceeds it', async () => {
    const writing = new Writing();
    writing.write(setQuota('a', 100));
    const put2 = ['b', 'a'].map((key) => ({ kind: 'put' as const, key, value: value('1'.repeat(80)), prev: false }));
    expect(writing.write({ kind: 'txn', compare: [], success: put2, failure: [] })).toBe('ERR_NO_SPACE');
    expect(await writing.replica.entries()).toEqual([]);
    expect(writing.machine.liveBytes).toBe(0);
  });

  test('on many existing keys counts them in slices, tracks writes, and refuses nothing until done', async () => {
    const writing = new Writing();
    const slice = replicatedLimits.quotaCountEntries;
    for (let at = 0; at < 2 * slice + 10; at++) writing.write(put(`k${String(at).padStart(5, '0')}`));
    writing.write(put('l', 'beyond the prefix'));
    writing.write(setQuota('k', 1));
    expect(writing.use('k')).toMatchObject({ counting: true });
    for (const key of ['k00000', 'k00001x', 'k09999']) expect(writing.write(put(key, '1'.repeat(99)))).toBe('ok');
    for (const key of ['k00002', 'k02000']) writing.write({ kind: 'delete', range: keyAlone(key), prev: false });
    expect(writing.countAll()).toBe(2);
    expect(writing.use('k')).toEqual({ prefix: 'k', bytes: 1, used: await writing.recount('k'), counting: false });
    expect(writing.write(put('k1', ''))).toBe('ERR_NO_SPACE');
  });

  test('ignores a count command that is repeated or names an unknown prefix', async () => {
    const writing = new Writing();
    for (let at = 0; at <= replicatedLimits.quotaCountEntries; at++)
      writing.write(put(`k${String(at).padStart(5, '0')}`));
    writing.write(setQuota('k', 1_000_000));
    const [due] = writing.machine.quotaCounts();
    writing.write(due!);
    writing.write(due!);
    writing.write({ kind: 'countQuota', prefix: 'none', range: prefixRange('none') });
    expect(writing.use('k')?.used).toBe(await writing.recount('k'));
  });

  test('refuses a put with a TTL without creating its lease, and regains space when a lease ends', () => {
    const writing = new Writing();
    writing.write({ kind: 'grantLease', id: 5, ttlMs: 1_000 });
    writing.write({ kind: 'put', key: 'a', value: value('12345'), prev: false, lease: 5 });
    writing.write(setQuota('', 1));
    const { leases } = writing.replica.store.checkpoint().state;
    expect(writing.write({ kind: 'put', key: 'b', value: value(''), prev: false, ttlMs: 1_000 })).toBe('ERR_NO_SPACE');
    expect(writing.replica.store.checkpoint().state.leases).toEqual(leases);
    expect(writing.write({ kind: 'grantLease', id: 6, ttlMs: 1_000 })).toBe('ok');
    expect(writing.write({ kind: 'revokeLease', id: 5, generation: 0 })).toBe('ok');
    expect(writing.machine.liveBytes).toBe(0);
  });

  test('cannot be added beyond the limit on quotas, but an existing one can be changed', () => {
    const writing = new Writing();
    for (let at = 0; at < replicatedLimits.quotas; at++) expect(writing.write(setQuota(`${at}/`, 5))).toBe('ok');
    expect(writing.write(setQuota('more', 5))).toBe('ERR_TOO_MANY_OPS');
    expect(writing.write(setQuota('0/', 6))).toBe('ok');
    expect(writing.use('0/')).toMatchObject({ bytes: 6 });
  });
});

describe('the quota check before a write enters the log, with a full quota', () => {
  const full = () => {
    const writing = new Writing();
    writing.write(put('a', '12345'));
    writing.write(setQuota('', writing.machine.liveBytes));
    writing.write(setQuota('p/', 50));
    return writing;
  };
  const txn = (success: readonly KeyRequest[], failure: readonly KeyRequest[] = []): WriteRequest =>
    ({ kind: 'txn', compare: [], success, failure }) as WriteRequest;

  test.each([
    ['a new key', put('b', ''), ''],
    ['a longer value', put('a', '123456'), ''],
    ['a transaction that adds data in both branches', txn([put('b')], [put('c')]), ''],
  ])('refuses %s', (_, request, prefix) => {
    expect(full().machine.quotaRefusing(request)).toMatchObject({ prefix });
  });

  test.each<[string, WriteRequest]>([
    ['a value of the same size', put('a', '54321')],
    ['a delete', { kind: 'delete', range: { start: '' }, prev: false }],
    ['a compaction', { kind: 'compact', revision: 2 }],
    ['a quota change', setQuota('', 5)],
    ['a conditional put', { ...put('b'), ifRevision: 5 } as WriteRequest],
    ['a transaction that adds data in only one branch', txn([put('b')])],
    ['a range delete in a txn', txn([put('b'), { kind: 'delete', range: { start: 'a' }, prev: false }], [put('c')])],
    ['a txn without net growth', txn([put('b', '12345'), { kind: 'delete', range: keyAlone('a'), prev: false }])],
  ])('accepts %s', (_, request) => expect(full().machine.quotaRefusing(request)).toBeUndefined());

  test('accepts a put of a key that is not in memory, without a disk read', () => {
    const quotas = Quotas.decode(full().replica.store.checkpoint().state.quotas);
    expect(refusingQuota(put('b', ''), quotas, { peek: () => undefined })).toMatchObject({ prefix: '' });
    expect(refusingQuota(put('b', ''), quotas, { peek: () => 'on-disk' })).toBeUndefined();
  });

  test('never refuses a write that apply would accept', () => {
    fc.assert(
      fc.property(fc.array(aRequest, { maxLength: 15 }), fc.integer({ min: 0, max: 1_500 }), (requests, bytes) => {
        const writing = new Writing();
        writing.write(setQuota('', bytes));
        writing.write(setQuota('a', Math.ceil(bytes / 2)));
        for (const request of requests) {
          const early = writing.machine.quotaRefusing(request);
          const late = writing.write(request);
          if (early !== undefined) expect(late).not.toBe('ok');
        }
      }),
      { numRuns: 300 },
    );
  });
});

describe('feature levels', () => {
  const raise = (members: readonly number[], level = 2): WriteRequest => ({ kind: 'raiseLevel', level, members });
  const all = [1, 2, 3, 4];

  function joined(featureLevel?: number): { readonly replica: Replica; readonly writer: LogWriter } {
    const replica = new Replica(emptyImage, featureLevel);
    const writer = new LogWriter();
    replica.apply(writer.log[0]!);
    replica.machine.applyCluster({ index: 2, term: 1 }, cluster);
    writer.append([]);
    return { replica, writer };
  }

  test('rise only if the command lists all current voters and learners, and never fall', () => {
    const { replica, writer } = joined();
    for (const named of [[], [1, 2, 3], [2, 3, 4]]) {
      replica.apply(writer.write(raise(named)));
      expect(replica.machine.featureLevel).toBe(1);
    }
    replica.apply(writer.write(raise([...all, 9])));
    expect(replica.machine.featureLevel).toBe(2);
    replica.apply(writer.write(raise(all, 1)));
    expect(replica.machine.featureLevel).toBe(2);
    expect(new Replica(replica.store.checkpoint()).machine.featureLevel).toBe(2);
  });

  test('a command above the current level is refused as unreadable by old and new builds alike', () => {
    const requests = [
      put('a'),
      setQuota('', 1),
      setQuota('a', 1),
      put('b'),
      { kind: 'removeQuota', prefix: 'a' } as const,
    ];
    const [older, newer] = [joined(1), joined(2)];
    for (const request of requests) {
      older.replica.apply(older.writer.write(request));
      newer.replica.apply(newer.writer.write(request));
    }
    expect(newer.replica.machine.stateHash()).toEqual(older.replica.machine.stateHash());
    expect(newer.replica.told).toEqual(older.replica.told);
    expect(newer.replica.told.map(([what, , , outcome]) => [what, (outcome as { code?: string })?.code])).toEqual([
      ['opened', undefined],
      ['settled', undefined],
      ['settled', 'ERR_CORRUPT'],
      ['settled', 'ERR_CORRUPT'],
      ['settled', undefined],
      ['settled', 'ERR_CORRUPT'],
    ]);
    expect(newer.replica.machine.quotas()).toHaveLength(1);
  });

  test('a member fails to apply a raise to a level that it lacks, or to open a checkpoint of that level', () => {
    const { replica, writer } = joined(1);
    const entry = writer.write(raise(all));
    expect(() => replica.apply(entry)).toThrow(expect.objectContaining({ code: 'ERR_FEATURE_LEVEL', level: 2 }));
    expect(() => new Replica(level2, 1)).toThrow(
      expect.objectContaining({ code: 'ERR_FEATURE_LEVEL', level: 2, supported: 1 }),
    );
  });

  test('an invalid or unknown level is refused as an option', () => {
    for (const bad of [0, newestFeatureLevel + 1, 1.5]) {
      expect(() => new Replica(emptyImage, bad)).toThrow(expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT' }));
    }
  });
});
