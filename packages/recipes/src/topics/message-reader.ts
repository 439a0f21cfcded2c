import type { Watch } from '@coterie/kv';
import { closedError, revisionIsGone } from '../kernel/errors.js';
import {
  beginning,
  listPositions,
  messageKeyAt,
  messagesOf,
  positionOf,
  revisionAt,
  startOf,
  trimmedOf,
} from './positions.js';
import type { Position } from './positions.js';
import type { TopicPlace } from './topic-options.js';

/** A message as it is stored. */
export interface StoredMessage {
  readonly position: Position;
  readonly text: string;
}

/**
 * @param trimmed the position of the newest deleted message
 * @param isBehind whether that is before all retained and future messages. It may not be if the topic's keys were
 *   copied from another store, which has other revisions.
 */
type GapListener = (trimmed: Position, isBehind: boolean) => void;

/**
 * Reads a topic's messages in order, on demand, so a slow consumer buffers nothing here.
 *
 * It follows the store's history with a watch. Where that history is compacted, it lists the retained messages instead.
 * After an error, `take` can be called again and continues at the same position.
 */
export class MessageReader {
  /** Messages up to here are skipped. It may be moved forward. */
  after: Position;
  readonly #place: TopicPlace;
  readonly #signal: AbortSignal;
  readonly #onGap: GapListener;
  /** In reverse order. A listed message has no text yet. */
  #backlog: { readonly position: Position; readonly text?: string }[] = [];
  /** The revision up to which messages are consumed or in the backlog. Undefined if they must be listed. */
  #revision: number | undefined;
  #watch: Watch | undefined;
  /** A revision that the store is known to have reached. */
  #reached = 0;

  /**
   * @param live whether `after` is the start of a revision that was current a moment ago
   * @param onGap called if retention has deleted unread messages; what it throws, `take` throws
   */
  constructor(
    place: TopicPlace,
    start: { readonly after: Position; readonly live: boolean },
    signal: AbortSignal,
    onGap: GapListener,
  ) {
    this.#place = place;
    this.after = start.after;
    this.#revision = start.live ? revisionAt(start.after) - 1 : undefined;
    this.#signal = signal;
    this.#onGap = onGap;
  }

  /** Whether messages arrive through the watch, which downloads them whether or not they are taken. */
  get isFollowing(): boolean {
    return this.#watch !== undefined;
  }

  /** Waits for a message, and returns up to `count` of those that are available. */
  async take(count: number): Promise<StoredMessage[]> {
    for (;;) {
      try {
        const messages = await this.#step(count);
        if (messages.length === 0) continue;
        if (messages.at(-1)!.position > this.after) this.after = messages.at(-1)!.position;
        return messages;
      } catch (error) {
        void this.#watch?.close();
        this.#watch = undefined;
        if (revisionIsGone(error)) {
          this.#revision = undefined;
          this.#backlog = [];
        }
        throw error;
      }
    }
  }

  async #step(count: number): Promise<StoredMessage[]> {
    while (this.#backlog.length > 0 && this.#backlog.at(-1)!.position <= this.after) this.#backlog.pop();
    const next = this.#backlog.slice(-count).reverse();
    if (next.length === 0) await (this.#revision === undefined ? this.#list() : this.#follow(this.#revision));
    const texts = await Promise.all(next.map(async ({ position, text }) => text ?? this.#read(position)));
    this.#backlog.length -= next.length;
    return next.flatMap(({ position }, at) => (texts[at] === undefined ? [] : [{ position, text: texts[at] }]));
  }

  /** Any replica can answer. Only a message that was deleted since the list needs the slower read of its revision. */
  async #read(position: Position): Promise<string | undefined> {
    const [{ kv }, key, revision] = [this.#place, messageKeyAt(this.#place, position), this.#revision];
    const opts = { signal: this.#signal, minRevision: revision, consistency: 'serializable' } as const;
    const entry = await kv.get(key, opts);
    return (entry?.modRevision === revisionAt(position) ? entry : await kv.get(key, { ...opts, revision }))?.value;
  }

  async #list(): Promise<void> {
    const signal = this.#signal;
    const { revision, positions } = await listPositions(this.#place, { signal });
    const trimmed = await this.#place.kv.get(trimmedOf(this.#place), { signal, revision });
    // The cluster was bootstrapped again, so all its messages are new.
    if (revision < this.#reached) this.after = beginning;
    this.#reached = revision;
    if (trimmed !== undefined && this.after !== beginning && trimmed.value > this.after) {
      const oldest = positions[0] ?? startOf(revision + 1);
      this.#onGap(trimmed.value, trimmed.value < oldest);
    }
    this.#backlog = positions
      .filter((position) => position > this.after)
      .map((position) => ({ position }))
      .reverse();
    this.#revision = revision;
  }

  async #follow(revision: number): Promise<void> {
    const place = this.#place;
    const opts = { fromRevision: revision + 1, only: 'put', progress: true, signal: this.#signal } as const;
    this.#reached = revision;
    this.#watch ??= place.kv.watch({ prefix: messagesOf(place) }, opts);
    const next = await this.#watch.next();
    if (next.done === true) throw closedError('the store');
    this.#backlog = next.value.events
      .flatMap(({ type, entry }) => (type === 'put' ? [{ position: positionOf(place, entry), text: entry.value }] : []))
      .sort((a, b) => (a.position < b.position ? 1 : -1));
    this.#revision = next.value.revision;
  }
}
