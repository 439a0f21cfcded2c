import { createKv, type AnyOp } from '@coterie/kv';
import { expect, it, vi } from 'vitest';
import { createTopics } from '../../src/index.js';
import { threeProcesses } from '../world.js';

const count = 800;
const step = count / 10;
const messages = { prefix: '~recipes/topic/orders/messages/' };
const firstSeed = Number(process.env['SIM_SEED'] ?? 1);

function publishers(ms = 86_400_000) {
  const { world, a, b, c } = threeProcesses();
  const open = ({ kv, clock } = a) => createTopics(kv, { clock }).topic('orders', { retention: { count, ms } });
  const kv = createKv(world.engine);
  const stored = async () =>
    (await kv.range(messages, { keysOnly: true })).entries.toSorted((x, y) => x.modRevision - y.modRevision);
  const topics = [a, b, c].map(open);
  /** Publishes in steps, each of which starts a trim. */
  const publish = async (at: number, total: number): Promise<void> => {
    for (let sent = 0; sent < total; sent += step) {
      await Promise.all(Array.from({ length: step }, () => topics[at]!.publish(0)));
      await world.settle();
    }
  };
  return { world, kv, stored, open, publish, processes: [a, b, c], topics };
}

const disturbances = ['none', 'late operations', 'new publishers', 'expiry', 'a restore', 'a clear'] as const;

it.each(disturbances.map((what, at) => [what, firstSeed + at] as const))(
  'trimming a busy topic keeps the newest messages, with %s (seed %i)',
  async (disturbance, seed) => {
    let state = seed;
    const below = (n: number): number => (state = (state * 48_271) % 2_147_483_647) % n;
    const { world, kv, stored, open, processes, topics } = publishers(disturbance === 'expiry' ? 2_000 : undefined);
    const late: { at: number; op: AnyOp }[] = [];
    const disturb = {
      none: () => undefined,
      'late operations': (at: number) =>
        late.length < 20
          ? late.push(...[1, 2, 3].map(() => ({ at, op: topics[at]!.publishOp('late') })))
          : Promise.all(late.splice(below(10), 15).map(({ at, op }) => processes[at]!.kv.txn({ success: [op] }))),
      'new publishers': (at: number) => (topics[at] = open(processes[at])),
      expiry: () => world.pass(100 * below(10), 100),
      'a restore': async () => below(4) === 0 && kv.txn({ success: (await stored()).slice(-120).map(remove) }),
      'a clear': () => below(8) === 0 && kv.delete(messages),
    }[disturbance];
    const remove = ({ key }: { key: string }) => kv.op.delete(key);

    // A trim's write must leave at least `count` messages.
    const faults: string[] = [];
    const write = world.engine.write.bind(world.engine);
    let trims = 0;
    vi.spyOn(world.engine, 'write').mockImplementation(async (request, control) => {
      const result = await write(request, control);
      if (request.kind !== 'txn' || request.success[0]?.kind !== 'txn' || request.success.length < 2) return result;
      const { count: left } = await kv.range(messages, { countOnly: true, revision: result.revision });
      if (left < count) faults.push(`${left} messages at revision ${result.revision}`);
      trims++;
      return result;
    });

    for (let round = 0; round < 90; round++) {
      await Promise.all(Array.from({ length: 20 + below(60) }, () => topics[below(3)]!.publish(round)));
      await world.settle();
      expect((await stored()).length).toBeLessThanOrEqual(count + 5 * step);
      if (round > 20 && below(4) === 0) await disturb(below(3));
    }
    const newest = (await stored()).slice(-count);
    await Promise.all(processes.map((process) => process.close()));
    expect(faults).toEqual([]);
    expect(trims).toBeGreaterThan(3);
    expect(await stored()).toEqual(newest);
  },
);

it('a late message is counted once after the later messages of its publisher are gone', async () => {
  const { stored, processes, topics, publish } = publishers();
  const late = Array.from({ length: 5 }, () => topics[0]!.publishOp('late'));
  await publish(0, step);
  await publish(1, 5 * step);
  await processes[0]!.kv.txn({ success: late });
  for (let round = 0; round < 12; round++) {
    await publish(1, step);
    if (round >= 4) expect((await stored()).length).toBeGreaterThanOrEqual(count);
  }
});

it('a topic that stays busy trims its late messages too', async () => {
  const { stored, processes, topics, publish } = publishers();
  const late = Array.from({ length: step }, () => topics[0]!.publishOp('late'));
  await publish(0, count + 2 * step);
  await processes[0]!.kv.txn({ success: late });
  await publish(0, 12 * step);
  expect(await stored()).toHaveLength(count);
});

it('a publisher trims after another has replaced all messages that it knew', async () => {
  const { stored, publish } = publishers();
  await publish(0, count + 2 * step);
  await publish(1, count + step);
  await publish(0, step);
  expect(await stored()).toHaveLength(count);
});

it.each([1, step])('a raised count applies to the next trim, after batches of %i messages', async (batch) => {
  const { world, stored, processes } = publishers();
  const topics = createTopics(processes[0]!.kv, { clock: processes[0]!.clock });
  for (const [retained, total] of [
    [count, count + 2 * step],
    [2 * count, 4 * step],
  ] as const) {
    const topic = topics.topic('orders', { retention: { count: retained } });
    for (let n = 0; n < total; n += batch) {
      await Promise.all(Array.from({ length: batch }, () => topic.publish(n)));
      await world.settle();
    }
  }
  expect(await stored()).toHaveLength(count + 4 * step);
});
