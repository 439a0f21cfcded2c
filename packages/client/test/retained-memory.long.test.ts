import { json } from 'node:stream/consumers';
import { getHeapSnapshot } from 'node:v8';
import { expect, test } from 'vitest';
import { World } from './pool-world.js';

const member = { name: 'a', uid: 1, led: true, voters: ['a'] };
const dials = 1000;

interface HeapSnapshot {
  readonly snapshot: { readonly meta: { readonly node_fields: string[]; readonly node_types: [string[]] } };
  readonly nodes: number[];
}

/** A count shows a leak of a few bytes, which compiled code would hide in the size of the heap. */
async function liveObjects(): Promise<number> {
  const { snapshot, nodes } = (await json(getHeapSnapshot())) as HeapSnapshot;
  const object = snapshot.meta.node_types[0].indexOf('object');
  return nodes.filter((type, at) => at % snapshot.meta.node_fields.length === 0 && type === object).length;
}

test.each<[string, (world: World) => void]>([
  ['is idle', (world) => world.pool.current && world.pool.leave('watch')],
  ['cannot reach any member', (world) => world.pool.current && world.stop()],
  ['keeps losing its connection', (world) => world.pool.current?.close()],
])(
  'a client that %s retains no memory for its past dials',
  async (_state, step) => {
    const world = new World({ a: member }, { idleTimeoutMs: 1000 });
    await world.after(100);
    const objectsAfterDials = async (): Promise<number> => {
      while (world.dialled.length < dials) {
        step(world);
        await world.after(3000);
      }
      world.dialled.length = 0;
      return liveObjects();
    };
    const before = await objectsAfterDials();
    expect((await objectsAfterDials()) - before).toBeLessThan(dials / 4);
    world.pool.close();
  },
  120_000,
);
