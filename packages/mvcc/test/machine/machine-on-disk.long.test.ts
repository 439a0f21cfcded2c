import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { aRequest } from '../../../kv/test/command/request-arbitrary.js';
import { tinyLimits } from '../../../store/test/fixture.js';
import { NaiveModel } from '@coterie/kv/testing';
import { DiskMember } from './disk-member.js';
import { LogWriter } from './log-writer.js';

/** Less memory than one entry needs, to check that loading a range does not evict another range of the same entry. */
const room = { cacheBytes: 500, prefetchBytes: 1_000 };

describe('the state machine on the real store', () => {
  test('after crashes, its hash matches a member that never stopped, and its keys match a model', async () => {
    await fc.assert(
      fc.asyncProperty(
        fc.array(fc.array(aRequest, { maxLength: 5 }), { minLength: 5, maxLength: 40, size: 'max' }),
        fc.nat(),
        async (groups, seed) => {
          const writer = new LogWriter();
          const model = new NaiveModel();
          for (const group of groups) {
            writer.write(...group);
            for (const request of group) model.execute(request);
          }
          const steady = await new DiskMember(seed, { ...tinyLimits, checkpointBytes: 1 << 20, ...room }).open();
          let shaky = await new DiskMember(seed + 1, { ...tinyLimits, checkpointBytes: 600, ...room }).open();
          for (const [at, entry] of writer.log.entries()) {
            await steady.apply(entry);
            // Prefetch hints must change no result, whether their entry is applied or replaced.
            const coming = writer.log.slice(at, at + shaky.world.random.nextInt(4));
            for (const soon of coming) shaky.machine.foresee(shaky.world.random.nextInt(8) === 0 ? { ...soon } : soon);
            await shaky.apply(entry);
            if (shaky.world.random.nextInt(6) === 0) {
              await shaky.world.crash();
              shaky = await shaky.open();
              for (const again of writer.log.slice(shaky.machine.applied().index, entry.index))
                await shaky.apply(again);
            }
            expect(shaky.machine.stateHash()).toEqual(steady.machine.stateHash());
          }
          for (const member of [steady, shaky]) {
            const range = { range: { start: '' }, limit: 0, reverse: false, keysOnly: false, countOnly: false };
            const read = await member.world.schedule.until(member.machine.range(range));
            expect(read).toEqual({ revision: model.revision, entries: model.live, more: false });
            expect(member.failures).toEqual([]);
          }
        },
      ),
      { numRuns: 60 },
    );
  });

  test('diskWait stays constant while the disk stalls, and is cleared once it catches up', async () => {
    const { machine, world } = await new DiskMember(1, tinyLimits).open();
    const writer = new LogWriter();
    machine.apply(writer.log[0]!);
    expect(machine.diskWait()).toBeUndefined();
    // The simulated disk stalls until the test advances its schedule.
    for (let at = 0; !machine.overloaded; at++) {
      expect(at).toBeLessThan(1_000);
      machine.apply(writer.write({ kind: 'put', key: `key-${at}`, value: new Uint8Array(200), prev: false }));
    }
    const waitBefore = machine.diskWait();
    expect(waitBefore).toBeTypeOf('number');
    for (let turn = 0; turn < 50; turn++) await Promise.resolve();
    expect(machine.diskWait()).toBe(waitBefore);
    machine.logDurable(writer.log.length);
    await world.schedule.drain();
    expect(machine.diskWait()).toBeUndefined();
  });
});
