import { featureLevels, type KeyRequest, type Operation, replicatedLimits } from '@coterie/kv/commands';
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

test('compared values count fully for scanBytes, and others an eighth', () => {
  const compare = [{ target: 'value', range: { start: 'a' }, sign: '!=', operand: new Uint8Array(0) }] as const;
  expect(outcomes(filled(largeValues), { ...txn(), compare })).toEqual([tooLarge]);
  expect(outcomes(filled(largeValues), counts(5), deleteAll('a'))).toMatchObject([
    { succeeded: true },
    { deleted: 20 },
  ]);
  expect(outcomes(filled(largeValues), counts(7))).toEqual([tooLarge]);
});

test('a range that must be read whole is not loaded beyond the size of a revision', async () => {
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

test('a command that only exceeds the limits of its entry is resent', () => {
  expect(outcomes(filled(longKeys), counts(10), counts(10, 10))).toMatchObject([{ succeeded: true }, 'gap']);
  expect(outcomes(filled(longKeys), counts(10), counts(10))).toMatchObject([{ succeeded: true }, { succeeded: true }]);
  const gets = txn(...times(10, (at): Operation => ({ kind: 'get', key: `k${at}` })));
  const kinds = outcomes(filled(largeValues), gets, gets, gets).map((each) => each === 'gap');
  expect(kinds).toEqual([false, false, true]);
});

test('a member that loads from disk decides as one that has everything in memory', async () => {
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

test.each([true, false])('a scan stops when its caller has stopped waiting; countOnly: %s', async (countOnly) => {
  const member = await new DiskMember(1, {}).open();
  for (const entry of filled(largeValues).log) await member.apply(entry);
  let pages = 0;
  const scan = member.machine.range({ ...whole, range: { start: 'a' }, countOnly, abandoned: () => ++pages === 2 });
  const ended = scan.catch((error: unknown) => error);
  expect(await member.world.schedule.until(ended)).toMatchObject({ code: 'ERR_ABORTED' });
  expect(pages).toBe(2);
});

test('a reconstruction loads only what its result needs, up to a limit', async () => {
  const { machine } = new Replica().apply(...filled(largeValues).log);
  const kept = { kind: 'txn', revision: machine.revision, succeeded: true, results: [] } as const;
  const ranges = times(5, (at) => read(at));
  const { results } = (await machine.recall({ ...counts(5), failure: ranges }, kept)) as typeof kept;
  expect(results).toMatchObject(times(5, () => ({ count: 20 })));
  await expect(machine.recall(txn(...ranges), kept)).rejects.toMatchObject({ code: 'ERR_RESULT_GONE' });
});
