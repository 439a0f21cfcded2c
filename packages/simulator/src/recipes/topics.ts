import type { SeededRandom } from '@coterie/raft/testing';
import { createTopics, type Topic, type TopicMessage } from '@coterie/recipes';
import { RecipeUse, serialBytes, type RecipeContext } from './recipe-context.js';
import type { RecipeProcess } from './recipe-process.js';

const prefix = '~recipes/topic/events/';
const groups = [
  { group: 'ordered', ackTimeoutMs: 1500, maxAttempts: 3, maxInFlight: 1 },
  { group: 'parallel', ackTimeoutMs: 1500, maxAttempts: 3, maxInFlight: 5 },
];

/** What happened to the messages of one group. */
interface Group {
  readonly options: (typeof groups)[number];
  readonly dead: Set<number>;
  /** In the order of their first `ack` call. */
  readonly processed: Set<number>;
  /** For each delivery, how many messages the group had processed by then. */
  readonly deliveries: { readonly data: number; readonly attempt: number; readonly processed: number }[];
  /** Its pending keys in the store. */
  readonly pending: Set<string>;
}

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
export class SimTopics extends RecipeUse {
  override readonly counts = [
    'message published',
    'message broadcast',
    'message processed',
    'message redelivered',
    'messages claimed together',
  ];
  readonly #topics = new Map<RecipeProcess, Topic<number>>();
  readonly #stored: { readonly data: number; readonly revision: number }[] = [];
  readonly #published: number[] = [];
  readonly #streams: Stream[] = [];
  readonly #groups = groups.map((options): Group => ({
    options,
    dead: new Set(),
    processed: new Set(),
    deliveries: [],
    pending: new Set(),
  }));
  #next = 0;

  constructor(context: RecipeContext) {
    super(context);
    context.world.events.on('revision', (revision, events) => {
      const puts = events.flatMap((event) =>
        event.type === 'put' && event.entry.key.startsWith(prefix) ? [event.entry] : [],
      );
      const putsAt = (part: string) => puts.filter(({ key }) => key.startsWith(prefix + part));
      const dataAt = (part: string) => putsAt(part).map(({ value }) => Number(Buffer.from(value).toString()));
      for (const data of dataAt('messages/')) this.#stored.push({ data, revision });
      for (const { options, dead, pending } of this.#groups) {
        const claimed = putsAt(`groups/${options.group}/pending/`);
        if (claimed.length > 1) context.count('messages claimed together');
        for (const { key } of claimed) pending.add(key);
        for (const event of events) if (event.type !== 'put') pending.delete(event.key);
        if (pending.size > options.maxInFlight) context.report(`topic: ${pending.size} messages are in flight`);
        for (const data of dataAt(`dead/${options.group}/messages/`)) {
          if (dead.has(data)) context.report(`topic: ${data} became a dead letter twice`);
          dead.add(data);
        }
      }
    });
  }

  override async act(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const workers = this.#groups.flatMap((group) =>
      Array.from({ length: 1 + random.nextInt(group.options.maxInFlight) }, () => this.#work(app, group, random)),
    );
    const roles = [this.#publish(app, random), this.#listen(app, random), ...workers];
    // The act ends when all roles have ended, also if one fails.
    await Promise.allSettled(roles);
    await Promise.all(roles);
  }

  async #publish(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const topic = this.#topicIn(app);
    for (let n = random.nextInt(6); n > 0; n--) {
      const batch = Array.from({ length: random.pick([1, 1, 2, 4]) }, () => this.#next++);
      const opts = { timeoutMs: 3000 };
      if (batch.length === 1) await topic.publish(batch[0]!, opts);
      else await app.kv.txn({ success: batch.map((data) => topic.publishOp(data)) }, opts);
      this.#published.push(...batch);
      this.context.count('message published');
      await app.rest(random.nextInt(300));
    }
  }

  async #listen(app: RecipeProcess, random: SeededRandom): Promise<void> {
    const stream: Stream = { from: this.#stored.at(-1 - random.nextInt(20))?.revision, received: [] };
    this.#streams.push(stream);
    const signal = app.abortAfter(random.nextInt(6000));
    for await (const { data } of this.#topicIn(app).subscribe({ from: stream.from, signal })) {
      stream.received.push(data);
      this.context.count('message broadcast');
      if (random.chance(0.1)) await app.rest(random.nextInt(1000));
    }
  }

  async #work(app: RecipeProcess, group: Group, random: SeededRandom): Promise<void> {
    const signal = app.abortAfter(random.nextInt(6000));
    for await (const message of this.#topicIn(app).subscribe({ ...group.options, signal })) {
      this.#delivered(group, message);
      if (random.chance(0.7)) await app.rest(random.nextInt(random.chance(0.05) ? 3000 : 30));
      await (random.chance(0.15) ? message.nack({ delayMs: random.pick([0, 0, 200]) }) : this.#ack(group, message));
    }
  }

  #delivered({ deliveries, processed }: Group, { data, attempt }: TopicMessage<number>): void {
    deliveries.push({ data, attempt, processed: processed.size });
    if (attempt > 1) this.context.count('message redelivered');
  }

  #ack({ processed }: Group, message: TopicMessage<number>): Promise<void> {
    processed.add(message.data);
    this.context.count('message processed');
    return message.ack();
  }

  /** Each group must get everything that is left. The run fails if it does not. */
  override async clear(app: RecipeProcess): Promise<void> {
    await Promise.all(this.#groups.map((group) => this.#drain(app, group)));
    this.#check();
    await app.kv.delete({ prefix });
  }

  async #drain(app: RecipeProcess, group: Group): Promise<void> {
    const { revision } = await app.kv.range({ prefix }, { countOnly: true });
    const subscription = this.#topicIn(app).subscribe(group.options);
    const draining = (async () => {
      for await (const message of subscription) {
        this.#delivered(group, message);
        await this.#ack(group, message);
      }
    })();
    const isLeft = ({ data }: { data: number }): boolean => !group.processed.has(data) && !group.dead.has(data);
    while (this.context.world.recorder.log.next <= revision || this.#stored.some(isLeft)) await app.rest(100);
    await subscription.close();
    await draining;
  }

  #check(): void {
    const report = (problem: string): void => this.context.report(`topic: ${problem}`);
    const order = this.#stored.map(({ data }) => data);
    if (new Set(order).size < order.length) report('a message is stored twice');
    for (const data of this.#published) if (!order.includes(data)) report(`message ${data} is lost`);
    for (const { from, received } of this.#streams) {
      const first =
        from === undefined ? order.indexOf(received[0]!) : this.#stored.findIndex(({ revision }) => revision >= from);
      const expected = order.slice(first, first + received.length);
      if (received.join() !== expected.join()) report(`a subscriber got ${received.join()}, not ${expected.join()}`);
    }
    for (const { options, dead, processed: all, deliveries } of this.#groups) {
      const rank = new Map([...all].map((data, index) => [data, index]));
      const seen = new Set<string>();
      for (const { data, attempt, processed } of deliveries) {
        const delivery = `attempt ${attempt} of ${data}`;
        if (seen.has(delivery) || attempt > options.maxAttempts) report(`'${options.group}' wrongly got ${delivery}`);
        seen.add(delivery);
        const open = order
          .slice(0, order.indexOf(data))
          .filter((each) => !dead.has(each) && rank.get(each)! >= processed);
        if (open.length >= options.maxInFlight)
          report(`'${options.group}' got ${data} before it had processed ${open.join()}`);
      }
    }
  }

  #topicIn(app: RecipeProcess): Topic<number> {
    const randomBytes = serialBytes(this.#topics.size);
    const topic = this.#topics.get(app) ?? createTopics(app.kv, { clock: app.clock, randomBytes }).topic('events');
    this.#topics.set(app, topic);
    return topic;
  }
}
