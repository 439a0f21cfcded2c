import { expect, test } from 'vitest';
import { World } from './world.js';

const seeds = Array.from({ length: 40 }, (_, seed) => seed);

/** Random starts, crashes, partitions and wipes under load. */
async function disturb(world: World, steps: number, mayWipe: (name: string) => boolean): Promise<void> {
  const { random, network } = world;
  network.setFaults({ loss: 0.02, tail: 0.05, reconnect: 0.02 });
  for (let step = 0; step < steps; step++) {
    const [name, action] = [random.pick(world.names), random.nextInt(20)];
    world.listenMs = random.pick([0, 10]);
    if (world.state(name) === 'failed')
      expect(world.member(name).status().error).toHaveProperty('code', 'ERR_DATA_DIR_MISMATCH');
    if ((world.state(name) ?? 'failed') === 'failed')
      await world.start(name, { replace: step > 10 && random.chance(0.6) });
    else if (action < 2) world.crash(name);
    else if (action < 4 && mayWipe(name)) world.wipe(name);
    else if (action === 4) world.isolate(name);
    else if (action < 9) network.heal();
    world.load(random.pick(world.names));
    await world.run(random.nextInt(50));
  }
  network.setFaults({ loss: 0, tail: 0, reconnect: 0 });
  network.heal();
}

test.each(seeds)('recovers every command if one directory is lost at a time, seed %i', async (seed) => {
  const world = await new World(seed, seed % 4 === 0 ? ['a', 'b', 'c', 'd', 'e'] : undefined).startAll();
  for (let round = 0; round < 3; round++) {
    const victim = world.random.pick(world.names);
    await disturb(world, 60, (name) => name === victim);
    await world.startAll({ replace: true });
    await world.check();
  }
  expect(world.acknowledged.size).toBeGreaterThan(0);
});

test.each(seeds)('never diverges while one directory survives, from the first start on, seed %i', async (seed) => {
  const world = new World(seed);
  const survivor = world.random.pick(world.names);
  await disturb(world, 200, (name) => name !== survivor);
  world.checkSafety();
});

test.each(['a', 'b'])('bootstraps although %s is wiped at any moment', async (name) => {
  for (let ms = 0; ms < 200; ms += 5) {
    const world = new World(ms);
    for (const each of world.names) await world.start(each);
    await world.run(ms);
    world.wipe(name);
    await world.start(name);
    await world.until(() => world.state(name) !== 'starting');
    if (world.state(name) === 'failed') await world.start(name, { replace: true });
    await world.check();
  }
});

test.each([3, 5])('loses no command when all of %i healthy members reach their limit at once', async (size) => {
  const world = await new World(1, ['a', 'b', 'c', 'd', 'e'].slice(0, size)).startAll({ apply: () => 0 });
  // Without jitter, all forwarded commands reach the leader before it can append any.
  world.network.setFaults({ minLatencyMs: 0, maxLatencyMs: 0 });
  const commands = Array<Buffer>(8).fill(Buffer.alloc(1 << 20));
  const calls = world.names.flatMap((name) => commands.map((command) => world.member(name).propose(command)));
  expect(await world.settle(Promise.all(calls))).toHaveLength(8 * size);
});
