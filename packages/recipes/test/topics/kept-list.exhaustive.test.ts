import { afterEach, expect, it, vi } from 'vitest';
import { sortable } from '../../src/kernel/numbers.js';
import { BusyTopic, messages, trimmedKey } from './busy-topic.js';

const firstSeed = Number(process.env['SIM_SEED'] ?? 1);

afterEach(() => void vi.restoreAllMocks());

/** Each returns how many messages it has removed from the middle of the topic. A trim may miss as many. */
const disturbances: Record<string, (topic: BusyTopic) => Promise<number>> = {
  async 'late commits'(topic) {
    const process = topic.anyProcess();
    const success = Array.from({ length: 12 }, (_, n) => topic.topicOf(process).publishOp(n));
    await topic.publish(2 * topic.step);
    await process.kv.txn({ success });
    return 0;
  },
  async 'operations that run again after their messages have expired'(topic) {
    const process = topic.anyProcess();
    const success = Array.from({ length: 3 }, (_, n) => topic.topicOf(process, 100).publishOp(n));
    await process.kv.txn({ success });
    // They move towards the oldest messages, and so into the lists.
    for (let n = 0; n < 7; n++) await topic.publish(topic.step);
    await topic.world.pass(150);
    await process.kv.txn({ success });
    for (let n = 0; n < 4; n++) await topic.publish(topic.step);
    await topic.world.pass(150);
    return 2 * success.length;
  },
  async 'deleted messages'(topic) {
    const removed = (await topic.stored()).slice(topic.below(topic.count / 2)).slice(0, 5);
    await topic.kv.txn({ success: removed.map(({ key }) => topic.kv.op.delete(key)) });
    return removed.length;
  },
  async 'the loss of the oldest messages'(topic) {
    const removed = (await topic.stored()).slice(0, 120);
    await topic.kv.txn({ success: removed.map(({ key }) => topic.kv.op.delete(key)) });
    await topic.publish(removed.length);
    return 0;
  },
  async 'a failed batch of deletes'(topic) {
    let before = topic.below(2);
    // With a copied position as well, a trim has no evidence left that the batch has failed.
    const isCopied = (await topic.kv.get(trimmedKey))?.value.endsWith('-copied') === true;
    const hasExpired = !isCopied && topic.below(2) === 0;
    topic.loses = (request) => {
      if (before-- !== 0) return false;
      // The last message of the batch is gone anyway, so its absence does not prove that the batch was applied.
      if (hasExpired && request.kind === 'txn') {
        topic.world.engine.state.execute({ ...request, compare: [], success: request.success.slice(-1) });
      }
      return true;
    };
    await topic.publish(250, [topic.anyProcess()]);
    topic.loses = undefined;
    return Number(hasExpired);
  },
  async 'a changed count'(topic) {
    topic.count = [200, 300, 400][topic.below(3)]!;
    topic.floor = Math.min(topic.floor, topic.count);
    for (const process of topic.processes) await topic.publish(1, [process]);
    topic.floor = topic.count;
    return 0;
  },
  async 'a publisher of 0.9.0'(topic) {
    await topic.publishAsOldRelease(topic.below(4 * topic.step));
    return 0;
  },
  async 'a trim position from another store'(topic) {
    const { modRevision } = (await topic.stored())[topic.below(topic.count / 2)]!;
    await topic.kv.put(trimmedKey, `${sortable(modRevision)}-copied`);
    return 0;
  },
};

const alone = Object.keys(disturbances).map((name) => [name, [name]] as const);
const cases = [...alone, ['all of them', Object.keys(disturbances)] as const].flatMap(([title, names], at) =>
  [1, 3].map((publishers) => ({ title, names, publishers, seed: firstSeed + at })),
);

it.each(cases)('trims from a kept list: $title, $publishers publishers (seed $seed)', async (given) => {
  const { names, publishers, seed } = given;
  const topic = new BusyTopic(seed, publishers);
  await topic.publish(topic.count + topic.step);
  let gaps = 0;
  for (let round = 0; round < 6 + names.length; round++) {
    gaps += await disturbances[names[topic.below(names.length)]!]!(topic);
    await topic.publish(topic.below(3 * topic.step));
    // One of these starts a trim, and fewer than a step come after it.
    await topic.publish(topic.step, [topic.anyProcess()]);
    expect(topic.faults).toEqual([]);
    expect((await topic.stored()).length).toBeLessThanOrEqual(topic.count + topic.step + gaps);
  }
  const newest = (await topic.stored()).slice(-topic.count);
  await topic.world.pass(5_000, 1_000);
  await topic.settle();
  expect(topic.faults).toEqual([]);
  expect(await topic.stored()).toEqual(newest);
  expect(topic.processes.map(({ clock }) => clock.timers.size)).toEqual(topic.processes.map(() => 0));
});

it.each([1, 3])('lists a busy topic for a minority of the trims of %i publishers', async (publishers) => {
  const topic = new BusyTopic(firstSeed, publishers);
  await topic.publish(topic.count);
  topic.counts = 0;
  for (let round = 0; round < 30; round++) await topic.publish(topic.step, [topic.processes[round % publishers]!]);
  expect(topic.listings).toBeLessThanOrEqual((topic.counts * publishers) / 6);
});

it.each(['is idle', 'closes'])('corrects a trim from a list with gaps when the publisher %s', async (end) => {
  const topic = new BusyTopic(firstSeed, 1);
  for (let round = 0; round < 12; round++) await topic.publish(topic.step);
  await topic.kv.delete((await topic.stored())[5]!.key);
  await topic.publish(topic.step - 1);
  // The last call starts the trim, so no later one asks for another.
  await topic.publish(1);
  await (end === 'closes' ? topic.processes[0]!.close() : topic.world.pass(5_000, 1_000));
  expect((await topic.kv.range(messages, { countOnly: true })).count).toBe(topic.count);
});

it('forgets the list of an idle topic', async () => {
  const topic = new BusyTopic(firstSeed, 1);
  for (let round = 0; round < 12; round++) await topic.publish(topic.step);
  await topic.world.pass(5_000, 1_000);
  topic.listings = 0;
  await topic.publish(topic.step);
  expect(topic.listings).toBe(1);
});
