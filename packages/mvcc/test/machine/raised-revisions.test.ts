import { describe, expect, test } from 'vitest';
import { encodeRaiseRevision, featureLevels, revisionMax } from '@coterie/kv/commands';
import { tinyLimits } from '../../../store/test/fixture.js';
import { DiskMember } from './disk-member.js';
import { LogWriter } from './log-writer.js';
import { put } from './replica.js';

const everything = { range: { start: '' }, limit: 0, reverse: false, keysOnly: false, countOnly: false };

/** A log in which revisions are raised half-way; `at` is the entry that does it. */
function raisedLog(by: number, level: number = featureLevels.endings, writes = 40) {
  const writer = new LogWriter();
  writer.write({ kind: 'raiseLevel', level, members: [] });
  for (let key = 0; key < writes; key++) writer.write(put(`k${key % 7}`, `before ${key}`));
  const { index } = writer.append([encodeRaiseRevision(by)]);
  for (let key = 0; key < writes; key++) writer.write(put(`k${key % 5}`, `behind ${key}`));
  return { log: writer.log, at: index };
}

describe('the revision jump of a raiseRevision command', () => {
  test('compacts all earlier revisions, and survives crashes and checkpoints', async () => {
    const { log, at } = raisedLog(1000);
    for (const checkpointBytes of [200, 600, 1 << 20]) {
      let member = await new DiskMember(checkpointBytes, { ...tinyLimits, checkpointBytes }).open();
      for (const entry of log) {
        if (entry.index <= member.machine.applied().index) continue;
        await member.apply(entry);
        if (entry.index % 9 === 0 || entry.index === at) {
          await member.world.crash();
          member = await member.open();
          for (const again of log.slice(member.machine.applied().index, entry.index)) await member.apply(again);
        }
      }
      const { machine, world } = member;
      expect([machine.revision, machine.compactRevision]).toEqual([1081, 1041]);
      const read = async (revision: number) =>
        (await world.schedule.until(machine.range({ ...everything, revision }))).entries.length;
      expect(await read(1041)).toBe(7);
      expect(await read(1050)).toBe(7);
      await expect(read(1040)).rejects.toMatchObject({ code: 'ERR_COMPACTED', compactRevision: 1041 });
      expect(member.failures).toEqual([]);
    }
  });

  test('is recovered after a crash in a checkpoint that has changes from before and after the jump', async () => {
    const { log } = raisedLog(1000, featureLevels.endings, 3);
    const limits = { checkpointBatchBytes: 16 };
    const member = await new DiskMember(1, limits).open();
    const { world } = member;
    for (const entry of log) await member.apply(entry);
    let batches = 0;
    world.ordered.saboteur = (operation) => {
      if (operation === 'write') batches++;
      return undefined;
    };
    void member.machine.checkpointNow();
    while (batches < 2) await world.schedule.until(new Promise<void>((resolve) => world.schedule.add(resolve)));
    await world.crash();
    const { machine } = await member.open();
    expect([machine.revision, machine.compactRevision]).toEqual([1007, 1004]);
  });

  test('fails a watch from an earlier revision with ERR_COMPACTED, but not one from the new revision', async () => {
    const { log, at } = raisedLog(1000);
    const { machine, world, ...member } = await new DiskMember(1, tinyLimits).open();
    const apply = async (entry: (typeof log)[number]) => {
      await world.schedule.until(Promise.resolve());
      if (!machine.prepare(entry, () => undefined)) await world.schedule.drain();
      machine.apply(entry);
    };
    for (const entry of log.slice(0, at)) await apply(entry);
    // Opens a watch, and skips its `opened` item.
    const opened = async (fromRevision: number) => {
      const request = { ranges: [{ start: '' }], fromRevision, prev: false, initial: false, progress: false } as const;
      const stream = machine.watch({ ...request, overflow: 'resume' });
      await world.schedule.until(stream.next());
      return stream;
    };
    await expect(world.schedule.until((await opened(30)).next())).rejects.toMatchObject({ code: 'ERR_COMPACTED' });
    const next = (await opened(1041)).next();
    for (const entry of log.slice(at)) await apply(entry);
    expect((await world.schedule.until(next))?.[0]?.revision).toBe(1042);
    expect(member.failures).toEqual([]);
  });

  test.each([
    ['below the required feature level', 5, featureLevels.endings - 1],
    ['if it would exceed the highest possible revision', revisionMax, featureLevels.endings],
  ])('is ignored %s', async (_, by, level) => {
    const { log } = raisedLog(by, level);
    const member = await new DiskMember(1, tinyLimits).open();
    for (const entry of log) await member.apply(entry);
    expect([member.machine.revision, member.machine.compactRevision]).toEqual([81, 0]);
  });
});
