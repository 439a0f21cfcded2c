import { featureLevels } from '@coterie/kv/commands';
import { expect, test } from 'vitest';
import { completion } from '../src/completion.js';
import { blockKey } from '../src/memory/stored-keys.js';
import type { OrderedBatch } from '../src/ordered/ordered-store.js';
import { pageLimits } from '../src/pages/paged-bytes.js';
import type { StoreState } from '../src/types.js';
import { World, Writer } from './fixture.js';

const blocks = [0, 1, 2];
const leases = new Uint8Array(blocks.length * pageLimits.bytes).map((_, at) => at % 251);

class PagedWriter extends Writer {
  override state(): StoreState {
    return { ...super.state(), featureLevel: featureLevels.leasePages, leases };
  }
}

/** Writes a checkpoint, changes the ordered store, and opens it again. */
async function reopened(edit: (batch: OrderedBatch) => void): Promise<Uint8Array> {
  const world = new World(1);
  const { schedule } = world;
  const writer = new PagedWriter(await world.open());
  writer.entryApplied();
  writer.store.logDurable(writer.index);
  await schedule.until(writer.store.checkpointNow());
  await world.crash();
  const [first] = world.ordered.records();
  const batch = (await schedule.until(world.ordered.open(first!.directory))).batch();
  edit(batch);
  await schedule.until(completion<undefined>((done) => batch.write({ sync: true }, done)));
  await world.crash();
  return (await world.open()).recovered().leases;
}

test('a stored lease block that the checkpoint does not reference is ignored at startup', async () => {
  expect(Buffer.compare(await reopened((batch) => batch.put(blockKey(3), Uint8Array.of(1))), leases)).toBe(0);
});

test.each(blocks)('opening fails with ERR_CORRUPT if lease block %i is missing, damaged or truncated', async (id) => {
  const block = leases.subarray(id * pageLimits.bytes, (id + 1) * pageLimits.bytes);
  for (const bytes of [undefined, block.with(99, block[99]! ^ 1), block.subarray(0, -1)]) {
    const opening = reopened((batch) => (bytes ? batch.put(blockKey(id), bytes) : batch.delete(blockKey(id))));
    await expect(opening).rejects.toMatchObject({
      code: 'ERR_CORRUPT',
      message: expect.stringContaining(`block ${id}`),
    });
  }
});
