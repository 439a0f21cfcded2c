import {
  encodeExpireLeases,
  encodeWrite,
  featureLevels,
  keyAlone,
  type KeyRequest,
  type Operation,
  replicatedLimits,
} from '@coterie/kv/commands';
import { expect, test } from 'vitest';
import { DiskMember } from './disk-member.js';
import { LogWriter } from './log-writer.js';
import { deleteAll, put, Replica } from './replica.js';

const times = <T>(length: number, make: (at: number) => T): T[] => Array.from({ length }, (_, at) => make(at));
const txn = (...success: Operation[]) => ({ kind: 'txn', compare: [], success, failure: [] }) as const;
const whole = { kind: 'range', limit: 0, reverse: false, keysOnly: false, countOnly: false } as const;
/** Different ranges that each have all keys. */
const read = (at: number, options = {}): Operation => ({ ...whole, range: { start: `a${at}` }, ...options });
const counts = (length: number, from = 0) => txn(...times(length, (at) => read(from + at, { countOnly: true })));
const exists = (key: string) => ({ target: 'version', range: keyAlone(key), sign: '>', operand: 0 }) as const;
const tooLarge = { kind: 'refused', code: 'ERR_TOO_LARGE', limit: replicatedLimits.scanBytes };
/** About 1 MiB of keys, and 20 MB of values. */
const longKeys = times(256, (at) => put(`k${at}`.padEnd(4_000, '.')));
const largeValues = times(20, (at) => put(`k${at}`, 'v'.repeat(1_000_000)));

function filled(puts: readonly KeyRequest[], level: number = featureLevels.counters): LogWriter {
  const writer = new LogWriter();
  writer.write({ kind: 'raiseLevel', level, members: [] });
  writer.write(...puts);
  return writer;
}

/** What becomes of each command of one entry. */
function outcomes(writer: LogWriter, ...requests: KeyRequest[]): unknown[] {
  const replica = new Replica().apply(...writer.log);
  replica.told.length = 0;
  return replica.apply(writer.write(...requests)).told.map(([what, , , outcome]) => (what === 'gap' ? what : outcome));
}

test('a command whose ranges exceed scanBytes is refused, from level 7 on', () => {
  expect(outcomes(filled(longKeys), counts(16))).toMatchObject([{ succeeded: true }]);
  expect(outcomes(filled(longKeys), counts(17), put('x'))).toMatchObject([tooLarge, { ok: true }]);
  expect(outcomes(filled(longKeys, featureLevels.expiry), counts(17))).toMatchObject([{ succeeded: true }]);
});

test("repeated scans of the same range each count toward a transaction's scanBytes limit", () => {
  const shortKeys = times(2_048, (at) => put(`k${at}`));
  const equal = (length: number) => txn(...times(length, () => read(0, { countOnly: true })));
  expect(outcomes(filled(shortKeys), equal(32))).toMatchObject([{ succeeded: true }]);
  expect(outcomes(filled(shortKeys), equal(33))).toEqual([tooLarge]);
});

test("a transaction's own puts, and those of its entry, count for scanKeys from level 8 on", () => {
  const puts = times(32, (group) => txn(...times(64, (at) => put(`k${group}/${at}`) as Operation)));
  const own = (ranges: number, level: number) => outcomes(filled([], level), txn(...puts, counts(ranges)));
  const refused = { ...tooLarge, limit: replicatedLimits.scanKeys };
  expect(own(32, featureLevels.jobRecords)).toMatchObject([{ succeeded: true }]);
  expect(own(33, featureLevels.jobRecords)).toEqual([refused]);
  expect(own(33, featureLevels.counters)).toMatchObject([{ succeeded: true }]);
  const after = (...reads: KeyRequest[]) => outcomes(filled([], featureLevels.jobRecords), txn(...puts), ...reads);
  expect(after(counts(33)).at(-1)).toEqual(refused);
  expect(after(counts(20), counts(20), counts(1)).slice(2)).toMatchObject([{ succeeded: true }, 'gap']);
});

test('compared values count toward scanBytes at full size, and other scanned values at an eighth', () => {
  const compare = [{ target: 'value', range: { start: 'a' }, sign: '!=', operand: new Uint8Array(0) }] as const;
  expect(outcomes(filled(largeValues), { ...txn(), compare })).toEqual([tooLarge]);
  expect(outcomes(filled(largeValues), counts(5), deleteAll('a'))).toMatchObject([
    { succeeded: true },
    { deleted: 20 },
  ]);
  expect(outcomes(filled(largeValues), counts(7))).toEqual([tooLarge]);
});

test('deleting or reading a whole range above revisionBytes is refused, but counting it is not', async () => {
  const writer = filled(times(80, (at) => put(`k${at}`, 'v'.repeat(1_000_000))));
  const member = await new DiskMember(1, { cacheBytes: 1_000 }).open();
  for (const entry of writer.log) await member.apply(entry);
  await member.world.schedule.until(member.machine.checkpointNow());
  const { revision } = member.machine;
  const settled: unknown[] = [];
  const ignore = (): void => undefined;
  const others = { opened: ignore, gap: ignore, ended: ignore, rebound: ignore };
  member.machine.listen({ ...others, settled: (_session, _sequence, outcome) => void settled.push(outcome) });
  for (const request of [deleteAll('a'), txn(read(0)), counts(1), txn({ ...read(0), limit: 2 } as Operation)])
    await member.apply(writer.write(request));
  expect(settled).toMatchObject([
    { ...tooLarge, limit: replicatedLimits.revisionBytes },
    tooLarge,
    { revision, results: [{ count: 80 }] },
    { succeeded: true },
  ]);
});

test('a command must be resent if it exceeds the read limits only together with others in its log entry', () => {
  expect(outcomes(filled(longKeys), counts(10), counts(10, 10))).toMatchObject([{ succeeded: true }, 'gap']);
  expect(outcomes(filled(longKeys), counts(10), counts(10))).toMatchObject([{ succeeded: true }, { succeeded: true }]);
  const gets = txn(...times(5, (at): Operation => ({ kind: 'get', key: `k${at}` })));
  const kinds = outcomes(filled(largeValues), gets, gets, gets).map((each) => each === 'gap');
  expect(kinds).toEqual([false, false, true]);
});

test('a transaction is refused once the values of its single keys exceed revisionBytes, from level 7 on', () => {
  const puts = times(68, (at) => put(`k${at}`, 'v'.repeat(1_000_000)));
  const comparing = (keys: number) => ({
    ...txn(txn(put('x') as Operation)),
    compare: times(100, (at) => exists(`k${at % keys}`)),
  });
  expect(outcomes(filled(puts), comparing(67))).toMatchObject([{ succeeded: true }]);
  expect(outcomes(filled(puts), comparing(68))).toEqual([{ ...tooLarge, limit: replicatedLimits.revisionBytes }]);
  expect(outcomes(filled(puts, featureLevels.expiry), comparing(68))).toMatchObject([{ succeeded: true }]);
});

test('a transaction without writes is refused once the values it looks up exceed half of revisionBytes', () => {
  const puts = times(34, (at) => put(`k${at}`, 'v'.repeat(1_000_000)));
  const comparing = (keys: number) => ({ ...txn(txn()), compare: times(keys, (at) => exists(`k${at}`)) });
  expect(outcomes(filled(puts), comparing(33))).toMatchObject([{ succeeded: true }]);
  expect(outcomes(filled(puts), comparing(34))).toEqual([{ ...tooLarge, limit: replicatedLimits.revisionBytes / 2 }]);
});

test('after an entry has looked up resultBytes, later writes must be resent, but not a put after a txn', () => {
  const resent = (level: number, ...requests: KeyRequest[]): number =>
    outcomes(filled(largeValues, level), ...requests).indexOf('gap');
  const overwrites = times(20, (at) => put(`k${at}`));
  const comparing = { ...txn(), compare: times(20, (at) => exists(`k${at}`)) };
  expect(resent(featureLevels.counters, ...overwrites)).toBe(17);
  expect(resent(featureLevels.counters, comparing, put('x'), comparing)).toBe(2);
  expect(resent(featureLevels.expiry, comparing, comparing, ...overwrites)).toBe(-1);
});

test("a large value counts once toward an entry's lookup limit, and that limit postpones no lease renewal", () => {
  const guarded = times(40, (at) => ({ ...txn(put(`x${at}`) as Operation), compare: [exists('k0')] }));
  expect(outcomes(filled(largeValues), ...guarded)).not.toContain('gap');
  const overwrites = times(17, (at) => put(`k${at}`));
  expect(outcomes(filled(largeValues), ...overwrites, { kind: 'renewLeases', leases: [] })).not.toContain('gap');
});

test('a small lease still expires in a log entry whose lookups have reached the resultBytes limit', () => {
  const writer = filled([...largeValues, { kind: 'grantLease', id: 7, ttlMs: 100 }]);
  const replica = new Replica().apply(...writer.log);
  const next = replica.machine.sessions.lastSequence(writer.session) + 1;
  const overwrites = times(17, (at) => encodeWrite(writer.session, next + at, next, put(`k${at}`)));
  const expiry = encodeExpireLeases([{ id: 7, generation: replica.machine.lease(7)!.generation }]);
  replica.apply({ ...writer.append([...overwrites, expiry]), stampMs: replica.machine.logTimeMs() + 1_000 });
  expect(replica.machine.lease(7)).toBeUndefined();
});

test('a range delete that is too large only before earlier puts in its entry is resent, not refused', () => {
  const writer = filled(times(68, (at) => put(`k${at}`, 'v'.repeat(1_000_000))));
  expect(outcomes(writer, put('k0'), put('k1'), deleteAll('a')).at(-1)).toBe('gap');
});

test("duplicate and out-of-sequence commands do not count toward their entry's scan limit", () => {
  const writer = filled(longKeys);
  const replica = new Replica().apply(...writer.log);
  const next = replica.machine.sessions.lastSequence(writer.session) + 1;
  const commands = [next - 1, next + 1, next].map((at, nth) =>
    encodeWrite(writer.session, at, 1, counts(10, nth * 10)),
  );
  replica.apply(writer.append(commands));
  expect(replica.machine.sessions.outcome(writer.session, next)).toMatchObject({ succeeded: true });
});

test.each([
  ['ranges', counts(7)],
  ['single keys', { ...txn(), compare: times(20, (at) => exists(`k${at}`)) }],
])('large reads of %s make a checkpoint due, so that a restart does not replay them all', async (_, request) => {
  const writer = filled(largeValues);
  const member = await new DiskMember(1, { checkpointBytes: 16 << 20 }).open();
  for (const entry of writer.log) await member.apply(entry);
  await member.world.schedule.until(member.machine.checkpointNow());
  const before = member.machine.checkpointIndex;
  for (let at = 0; at < 12; at++) await member.apply(writer.write(request));
  await member.world.schedule.until(member.machine.checkpointIfWorth());
  expect(member.machine.checkpointIndex).toBeGreaterThan(before);
});

test.each([
  [2, featureLevels.counters],
  [3, featureLevels.expiry],
])(
  'members with different caches and restarts reach the same state under large scans; seed %i, level %i',
  async (seed, level) => {
    const writer = filled([...longKeys, ...largeValues], level);
    const small = { cacheBytes: 1_000, prefetchBytes: 1_000 };
    const members = [await new DiskMember(seed, small).open(), await new DiskMember(seed, {}).open()];
    const draw = (below: number): number => members[0]!.world.random.nextInt(below);
    const large = (): string => `k${draw(20)}`;
    const requests: (() => KeyRequest)[] = [
      () => txn(...counts(1 + draw(6), draw(3)).success, put('x') as Operation),
      () => txn(read(draw(3), { limit: 1 + draw(300), keysOnly: draw(2) === 0 }), put('y') as Operation),
      () => ({ ...txn(put('z') as Operation), compare: times(draw(60), () => exists(large())) }),
      () => txn(...times(draw(20), (): Operation => ({ kind: 'get', key: large() })), put('w') as Operation),
      () => deleteAll(`k${draw(256)}.`, `k${draw(256)}/`),
      () => put(large(), 'v'.repeat(draw(1_000_000))),
    ];
    const replica = new Replica().apply(...writer.log);
    for (const member of members) for (const entry of writer.log) await member.apply(entry);
    for (let step = 0; step < 15; step++) {
      const next = replica.machine.sessions.lastSequence(writer.session) + 1;
      const commands = times(1 + draw(4), (at) => encodeWrite(writer.session, next + at, next, requests[draw(6)]!()));
      replica.apply(writer.append(commands));
      for (const member of members) {
        if (draw(4) === 0) await member.world.schedule.until(member.machine.checkpointNow());
        if (draw(6) === 0) await member.world.schedule.until(member.machine.close()).then(() => member.open());
        for (const entry of writer.log.slice(member.machine.applied().index)) await member.apply(entry);
        expect(member.machine.stateHash()).toEqual(replica.machine.stateHash());
        const kept = ({ machine }: Pick<Replica, 'machine'>) => machine.sessions.outcome(writer.session, next);
        expect(kept(member)).toEqual(kept(replica));
      }
    }
    expect(replica.told.some(([what]) => what === 'gap')).toBe(level === featureLevels.counters);
  },
  120_000,
);

test('the scan limits give the same state whether a member reads from disk or from memory', async () => {
  const writer = filled([...longKeys, ...largeValues]);
  const member = await new DiskMember(1, { cacheBytes: 1_000, prefetchBytes: 1 << 20 }).open();
  for (const entry of writer.log) await member.apply(entry);
  await member.world.schedule.until(member.machine.checkpointNow());
  const stored = writer.log.length;
  const created = { target: 'version', range: { start: 'a' }, sign: '==', operand: 1 } as const;
  const marks = (key: string, ...reads: Operation[]) => txn(...reads, put(key) as Operation);
  writer.write(marks('x', ...counts(100).success));
  writer.write({
    ...marks('y', read(0, { keysOnly: true }), read(1, { limit: 1, reverse: true })),
    compare: [created],
  });
  writer.write(deleteAll('a', 'y'));
  for (const entry of writer.log.slice(stored)) await member.apply(entry);
  const replica = new Replica().apply(...writer.log);
  expect((await replica.entries()).map(({ key }) => key)).toEqual(['y']);
  expect(member.machine.stateHash()).toEqual(replica.machine.stateHash());
});

test.each([
  ['a range read', {}],
  ['a count', { countOnly: true }],
  ['a count at a given revision', { countOnly: true, revision: 20 }],
])('%s stops scanning with ERR_ABORTED when its caller abandons it', async (_, options) => {
  const member = await new DiskMember(1, {}).open();
  for (const entry of filled(largeValues).log) await member.apply(entry);
  let pages = 0;
  const scan = member.machine.range({ ...whole, range: { start: 'a' }, ...options, abandoned: () => ++pages === 2 });
  const ended = scan.catch((error: unknown) => error);
  expect(await member.world.schedule.until(ended)).toMatchObject({ code: 'ERR_ABORTED' });
  expect(pages).toBe(2);
});

test("reconstructing a transaction's result skips its unused branch, and fails if it must load too much", async () => {
  const { machine } = new Replica().apply(...filled(largeValues).log);
  const kept = { kind: 'txn', revision: machine.revision, succeeded: true, results: [] } as const;
  const ranges = times(5, (at) => read(at));
  const { results } = (await machine.recall({ ...counts(5), failure: ranges }, kept)) as typeof kept;
  expect(results).toMatchObject(times(5, () => ({ count: 20 })));
  await expect(machine.recall(txn(...ranges), kept)).rejects.toMatchObject({ code: 'ERR_RESULT_GONE' });
});
