import type { SeededRandom } from '@coterie/raft/testing';
import { createTopics, type Topic, type TopicMessage } from '@coterie/recipes';
import type { RecipeContext, RecipeUse } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

const prefix = '~recipes/topic/events/';
const group = { group: 'workers', ackTimeoutMs: 1500, maxAttempts: 3 };

/** What one subscriber without a group received. */
interface Stream {
  /** The revision that it asked for, if any. */
  readonly from: number | undefined;
  readonly received: number[];
}

/**
 * A topic of unique numbers, with subscribers that come and go. The store's own history says which messages exist and
 * in which order. Deliveries are checked against it at the end.
 */
export class SimTopics implements RecipeUse {
  readonly recipe = 'topic';
  readonly #context: RecipeContext;
  readonly #topics = new Map<RecipeProcess, Topic<number>>();
  readonly #stored: { readonly data: number; readonly revision: number }[] = [];
  readonly #dead = new Set<number>();
  readonly #published: number[] = [];
  readonly #streams: Stream[] = [];
  /** Messages that the group has processed, in the order of their first `ack` call. */
  readonly #processed = new Set<number>();
  /** For each delivery to the group, how many messages it had processed by then. */
  readonly #deliveries: { readonly data: number; readonly processed: number }[] = [];
  #next = 0;

  constructor(context: RecipeContext) {
    this.#context = context;
    const { world } = context;
    world.counts.declare(['message published', 'message broadcast', 'message processed', 'message redelivered']);
    world.onRevision((revision, events) => {
      for (const event of events) {
        if (event.type !== 'put' || !event.entry.key.startsWith(prefix)) continue;
        const { key, value } = event.entry;
        const data = Number(Buffer.from(value).toString());
        if (key.startsWith(`${prefix}messages/`)) this.#stored.push({ data, revision });
        if (key.startsWith(`${prefix}dead/`)) this.#dead.add(data);
      }
    });
  }

  async act(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const roles = [this.#publish(app, random), this.#listen(app, random), this.#work(app, random)];
    // The act ends when all roles have ended, also if one fails.
    await Promise.allSettled(roles);
    await Promise.all(roles);
  }

  async #publish(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const topic = this.#topicIn(app);
    for (let n = random.nextInt(6); n > 0; n--) {
      const batch = Array.from({ length: random.pick([1, 1, 2]) }, () => this.#next++);
      const opts = { timeoutMs: 3000 };
      if (batch.length === 1) await topic.publish(batch[0]!, opts);
      else await app.kv.txn({ success: batch.map((data) => topic.publishOp(data)) }, opts);
      this.#published.push(...batch);
      this.#context.count('message published');
      await app.rest(random.nextInt(300));
    }
  }

  async #listen(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const stream: Stream = { from: this.#stored.at(-1 - random.nextInt(20))?.revision, received: [] };
    this.#streams.push(stream);
    const signal = stopAfter(app, random.nextInt(6000));
    for await (const { data } of this.#topicIn(app).subscribe({ from: stream.from, signal })) {
      stream.received.push(data);
      this.#context.count('message broadcast');
      if (random.chance(0.1)) await app.rest(random.nextInt(1000));
    }
  }

  async #work(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const signal = stopAfter(app, random.nextInt(6000));
    for await (const message of this.#topicIn(app).subscribe({ ...group, signal })) {
      this.#delivered(message);
      await app.rest(random.nextInt(random.chance(0.05) ? 3000 : 30));
      await (random.chance(0.15) ? message.nack() : this.#ack(message));
    }
  }

  #delivered({ data, attempt }: TopicMessage<number>): void {
    this.#deliveries.push({ data, processed: this.#processed.size });
    if (attempt > 1) this.#context.count('message redelivered');
  }

  #ack(message: TopicMessage<number>): Promise<void> {
    this.#processed.add(message.data);
    this.#context.count('message processed');
    return message.ack();
  }

  /** The group must get everything that is left. The run fails if it does not. */
  async clear(app: RecipeProcess): Promise<void> {
    const { revision } = await app.kv.range({ prefix }, { countOnly: true });
    const subscription = this.#topicIn(app).subscribe(group);
    const draining = (async () => {
      for await (const message of subscription) {
        this.#delivered(message);
        await this.#ack(message);
      }
    })();
    const isLeft = ({ data }: { data: number }): boolean => !this.#processed.has(data) && !this.#dead.has(data);
    while (this.#context.world.recorder.log.next <= revision || this.#stored.some(isLeft)) await app.rest(100);
    await subscription.close();
    await draining;
    this.#check();
    await app.kv.delete({ prefix });
  }

  #check(): void {
    const report = (problem: string): void => this.#context.report(`topic: ${problem}`);
    const order = this.#stored.map(({ data }) => data);
    if (new Set(order).size < order.length) report('a message is stored twice');
    for (const data of this.#published) if (!order.includes(data)) report(`message ${data} is lost`);
    for (const { from, received } of this.#streams) {
      const first =
        from === undefined ? order.indexOf(received[0]!) : this.#stored.findIndex(({ revision }) => revision >= from);
      const expected = order.slice(first, first + received.length);
      if (received.join() !== expected.join()) report(`a subscriber got ${received.join()}, not ${expected.join()}`);
    }
    const rank = new Map([...this.#processed].map((data, index) => [data, index]));
    for (const { data, processed } of this.#deliveries) {
      const earlier = order.slice(0, order.indexOf(data));
      const skipped = earlier.find((each) => !this.#dead.has(each) && rank.get(each)! >= processed);
      if (skipped !== undefined) report(`the group got ${data} before it had processed ${skipped}`);
    }
  }

  #topicIn(app: RecipeProcess): Topic<number> {
    const serial = this.#topics.size;
    const randomBytes = (length: number): Uint8Array => Buffer.from(String(serial).padStart(length, '0'));
    const topic = this.#topics.get(app) ?? createTopics(app.kv, { clock: app.clock, randomBytes }).topic('events');
    this.#topics.set(app, topic);
    return topic;
  }
}

function stopAfter(app: RecipeProcess, ms: number): AbortSignal {
  const stop = new AbortController();
  void app.rest(ms).then(() => stop.abort());
  return stop.signal;
}
