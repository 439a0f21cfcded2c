import { hasCode } from '@coterie/errors';
import { createKv, type AnyOp } from '@coterie/kv';
import { expect } from 'vitest';
import { createTopics, type SubscribeOptions, type TopicMessage } from '../../src/index.js';
import { World, type Process } from '../world.js';

const messages = { prefix: '~recipes/topic/orders/messages/' };
/** The most messages in one transaction. */
const batchMax = 16;

/** A subscriber that reads only when the test lets it. */
class Subscriber {
  readonly #open;
  readonly #opts: SubscribeOptions;
  readonly #commitOrder: ReadonlyMap<unknown, number>;
  #subscription;
  /** The place of the next message in the commit order. A replay may begin at any retained message. */
  #expected: number | undefined;
  #isWarned = false;
  #hasEnded = false;

  constructor(process: Process, commitOrder: ReadonlyMap<unknown, number>, opts: SubscribeOptions, first?: number) {
    const log = (_: object, text?: string): void => {
      if (text?.includes('retention deleted') === true) this.#isWarned = true;
    };
    const logger = { debug: log, info: log, warn: log, error: log };
    this.#open = () => createTopics(process.kv, { clock: process.clock, logger }).topic('orders').subscribe(opts);
    this.#subscription = this.#open();
    this.#opts = opts;
    this.#commitOrder = commitOrder;
    this.#expected = first;
  }

  get isGroup(): boolean {
    return this.#opts.group !== undefined;
  }

  /** Checks up to `total` messages. A gap must be reported, and must spare the newest `count` messages. */
  async read(world: World, total: number, count: number): Promise<void> {
    const committed = this.#commitOrder.size;
    const firstRetained = Math.max(0, committed - count);
    const label = JSON.stringify(this.#opts);
    for (let n = 0; n < total && !this.#hasEnded && this.#expected !== committed; n++) {
      const message = await this.#next(world);
      if (message === undefined) {
        expect(this.#expected, `${label} has failed without a gap`).toBeLessThan(firstRetained);
        this.#hasEnded = true;
        return;
      }
      const place = this.#commitOrder.get(message.data)!;
      if (place !== this.#expected) {
        if (!this.#isWarned) expect(place, `${label} has a silent hole`).toBe(this.#expected ?? place);
        expect(place, `${label} has gone back`).toBeGreaterThanOrEqual(this.#expected ?? 0);
        expect(place, `${label} has skipped retained messages`).toBeLessThanOrEqual(firstRetained);
        this.#isWarned = false;
      }
      this.#expected = place + 1;
      await message.ack();
    }
  }

  /** A group resumes at its stored cursor. */
  async restartGroup(): Promise<void> {
    if (!this.isGroup) return;
    await this.close();
    this.#subscription = this.#open();
  }

  close(): Promise<void> {
    return this.#subscription.close();
  }

  /** @returns undefined for `ERR_COMPACTED` */
  async #next(world: World): Promise<TopicMessage<unknown> | undefined> {
    const next = this.#subscription.next();
    try {
      // After a compaction, the subscription waits before it tries again.
      for (let waits = 0; waits < 100; waits++) {
        const result = await Promise.race([next, world.settle()]);
        if (result !== undefined) return result.value as TopicMessage<unknown>;
        await world.pass(50);
      }
    } catch (error) {
      if (hasCode(error, 'ERR_COMPACTED') && !this.isGroup) return undefined;
      throw error;
    }
    throw new Error(`${JSON.stringify(this.#opts)} does not receive message ${this.#expected}`);
  }
}

/** Publishers of a full topic commit their operations out of order, while subscribers of every kind come and go. */
export async function checkLateCommits(seed: number, rounds: number, countPerPublisher: number): Promise<void> {
  let state = seed;
  const below = (n: number): number => (state = (state * 48_271) % 2_147_483_647) % n;
  const randomBytes = (length: number) => Uint8Array.from({ length }, () => below(256));
  const publishers = 2 + below(3);
  const count = countPerPublisher * publishers;
  const step = Math.max(16, count / 10);
  const heldMax = 3 + below(12);
  const world = new World();
  const kv = createKv(world.engine);
  const reading = world.process('subscribers');
  const processes = Array.from({ length: publishers }, (_, at) => world.process(`publisher-${at}`));
  const topics = processes.map(({ kv, clock }) =>
    createTopics(kv, { clock, randomBytes }).topic('orders', { retention: { count } }),
  );
  const size = async () => (await kv.range(messages, { countOnly: true })).count;

  const commitOrder = new Map<unknown, number>();
  const revisions: number[] = [];
  const held: { at: number; batch: number[]; success: AnyOp[] }[] = [];
  const record = (data: number, { revision }: { revision: number }) =>
    commitOrder.set(data, revisions.push(revision) - 1);
  let built = 0;
  async function publish(total: number): Promise<void> {
    for (const end = built + total; built < end;) {
      const at = below(publishers);
      const topic = topics[at]!;
      const data = built++;
      if (below(4) === 0) record(data, await topic.publish(data));
      const batch = Array.from({ length: 1 + below(batchMax) }, () => built++);
      held.push({ at, batch, success: batch.map((each) => topic.publishOp(each)) });
      if (held.length <= heldMax) continue;
      const late = held.splice(below(held.length), 1)[0]!;
      const result = await processes[late.at]!.kv.txn({ success: late.success });
      for (const each of late.batch) record(each, result);
    }
    await world.settle();
  }

  function subscribe(round: number): Subscriber {
    const group = below(2) === 0 ? `group-${round}` : undefined;
    const start = (from: SubscribeOptions['from'], first?: number) =>
      new Subscriber(reading, commitOrder, { group, from }, first);
    if (round % 2 === 0) return start('earliest');
    if (below(2) === 0) return start('latest', revisions.length);
    const revision = revisions[Math.max(0, revisions.length - 1 - below(2 * count))]!;
    return start(revision, revisions.indexOf(revision));
  }

  await publish(count + heldMax * batchMax);
  const subscribers: Subscriber[] = [];
  for (let round = 0; round < rounds; round++) {
    await publish(step + below(2 * step));
    expect(await size()).toBeLessThanOrEqual(count + heldMax * batchMax + publishers * step);
    if (below(6) === 0) await kv.compact(revisions.at(-1)!);
    if (subscribers.length === 4) await subscribers.splice(below(4), 1)[0]!.close();
    if (below(3) === 0) await subscribers[below(3)]?.restartGroup();
    subscribers.push(subscribe(round));
    await world.settle();
    // A group reads less, because each message costs it two commits.
    for (const subscriber of subscribers) await subscriber.read(world, below(subscriber.isGroup ? 12 : 100), count);
  }
  for (const subscriber of subscribers) await subscriber.read(world, subscriber.isGroup ? 30 : Infinity, count);
  await world.pass(5_000, 1_000);
  expect(await size()).toBe(count);
  for (const process of [reading, ...processes]) await process.close();
}
