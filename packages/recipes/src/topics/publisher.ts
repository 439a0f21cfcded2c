import { CoterieError } from '@coterie/errors';
import { op, type AnyOp } from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import { startIdleTimer } from '../kernel/background.js';
import { storeIsClosed } from '../kernel/errors.js';
import { countHandle, type HandleRule } from '../kernel/handle-count.js';
import { sortable } from '../kernel/numbers.js';
import { warn } from '../kernel/report.js';
import { TaskScope } from '../kernel/task-scope.js';
import { messagesOf } from './positions.js';
import type { TopicPlace } from './topic-options.js';
import { trim } from './trim.js';

/** A topic that has new messages since it was last trimmed. */
interface Untrimmed {
  place: TopicPlace;
  readonly timer: unknown;
  readonly scope: TaskScope;
  readonly uncount: () => void;
  messages: number;
}

const messageBytesMax = 256 * 1024;
/** A topic is trimmed this long after a message, or when it has grown by a tenth. */
const trimDelayMs = 5_000;
const trimMessagesMin = 16;
/** More than a program's modules keep. One in each request reaches it at about three requests per second. */
const publishersMax = 16;
/** It names no topic, because a warning for each of many topics would crowd out other warnings. */
const manyPublishers: HandleRule = {
  count: publishersMax,
  message:
    `${publishersMax} objects from createTopics() publish to one topic. ` +
    'Once it is full, each reads all of it to trim it, which can overload this process and its member',
  remedy: 'Call createTopics() once and reuse its result, instead of calling it in each request',
};

/** Builds the writes of messages, and enforces `retention.count` on the topics that it wrote to. */
export class Publisher {
  readonly #unique: string;
  readonly #untrimmed = new Map<string, Untrimmed>();
  readonly #trimming = new Map<string, Promise<void>>();
  #sequence = 0;

  /** @param unique differs from that of every other publisher */
  constructor(unique: string) {
    this.#unique = unique;
  }

  /**
   * The operation adds its message only once, so a transaction with an unknown outcome can be sent again.
   *
   * @throws CoterieError ERR_TOO_LARGE, ERR_CLOSED
   */
  operation(place: TopicPlace, text: string): AnyOp {
    const { kv, retention } = place;
    const key = this.keyFor(place, text);
    const success = [kv.op.put(key, text, { ttlMs: retention.ms })];
    return op.txn({ compare: [kv.cmp.version(key, '==', 0)], success });
  }

  /**
   * Counts a message that is about to be written, and returns its key.
   *
   * @throws CoterieError ERR_TOO_LARGE, ERR_CLOSED
   */
  keyFor(place: TopicPlace, text: string): string {
    const bytes = Buffer.byteLength(text);
    if (bytes > messageBytesMax) {
      const message = `a message of the topic '${place.name}' has ${bytes} bytes; the limit is ${messageBytesMax}`;
      throw new CoterieError('ERR_TOO_LARGE', { message, outcome: 'not-applied' });
    }
    const key = `${messagesOf(place)}${this.#unique}-${sortable(this.#sequence++)}`;
    this.#count(place);
    return key;
  }

  /** Resolves when the topic is not far above its limit, so that publishing cannot outrun trimming. */
  async keepUp(place: TopicPlace): Promise<void> {
    // The message is committed now. The trim that was scheduled for it may have run before that.
    this.#scheduleTrim(place);
    while (this.#isDue(place)) {
      const running = this.#trimming.get(place.prefix);
      if (running === undefined) void this.#trim(place.prefix);
      else await running;
    }
  }

  #count(place: TopicPlace): void {
    // Messages in the caller's own transactions never reach `keepUp`.
    if (this.#isDue(place)) void this.#trim(place.prefix);
    const topic = this.#scheduleTrim(place);
    // `keepUp` may have scheduled this trim, with the retention of another handle.
    if (topic.messages++ === 0) topic.place = place;
  }

  #isDue(place: TopicPlace): boolean {
    return (this.#untrimmed.get(place.prefix)?.messages ?? 0) >= stepOf(place);
  }

  #scheduleTrim(place: TopicPlace): Untrimmed {
    const { prefix, kv, clock, logger } = place;
    let topic = this.#untrimmed.get(prefix);
    if (topic === undefined) {
      // A short-lived process trims before it exits.
      const scope = new TaskScope(
        () => this.#trimming.get(prefix)?.then(() => this.#trim(prefix)) ?? this.#trim(prefix),
      );
      scope.closeWith(kv, 'resources');
      const timer = startIdleTimer(clock, () => void this.#trim(prefix), trimDelayMs);
      const uncount = countHandle(kv, logger, manyPublishers, prefix);
      this.#untrimmed.set(prefix, (topic = { place, timer, scope, uncount, messages: 0 }));
    }
    return topic;
  }

  async #trim(prefix: string): Promise<void> {
    const topic = this.#untrimmed.get(prefix);
    if (topic === undefined || this.#trimming.has(prefix)) return;
    const { place, timer, scope, uncount } = topic;
    this.#untrimmed.delete(prefix);
    uncount();
    place.clock.clearInterval(timer);
    const trimming = inRootContext(() => trim(place))
      .catch((error: unknown) => {
        if (!storeIsClosed(error)) warn(place.logger, { topic: place.name, error: String(error) }, 'trimming failed');
      })
      .finally(() => {
        this.#trimming.delete(prefix);
        scope.detach();
      });
    this.#trimming.set(prefix, trimming);
    await trimming;
  }
}

const stepOf = ({ retention }: TopicPlace): number => Math.max(trimMessagesMin, retention.count / 10);
