import type { EngineStream, RawBatch, RawEvent, WatchRequest } from '@coterie/kv';

/** A feed stops reading ahead when about this many bytes wait for each of its consumers. */
const readAheadBytes = 64 * 1024;
/** A consumer that is this far behind the others of its feed gets its own stream again. */
const behindBytesMax = 4 << 20;
/** The memory of a batch or an event, besides keys and values. */
const overheadBytes = 384;

/** A watch's stream from the cluster. */
export interface WatchSource {
  readonly stream: EngineStream<RawBatch>;
  /** Equal for two sources whose further changes are the same if their requests are. Undefined before then. */
  position(): string | undefined;
  /** Opens a stream that continues this one from a revision. */
  resume(fromRevision: number): WatchSource;
}

/** One stream from the cluster, and the watches that it serves. */
interface Feed {
  readonly source: WatchSource;
  readonly key: string | undefined;
  readonly consumers: Set<Consumer>;
  /** The source's position after the batches that the consumers have. */
  position?: string | undefined;
  /** Stays set once the stream has ended or failed. */
  pulling: boolean;
}

interface Consumer {
  feed: Feed;
  batches: RawBatch[];
  bytes: number;
  /** The consumer gets the end after the batches before it. */
  end?: Promise<undefined>;
  wake?: ((batches: readonly RawBatch[] | Promise<undefined>) => void) | undefined;
}

/**
 * Pulls watches while their consumers are busy. Their progress would otherwise wait at the member, and be lost with it.
 *
 * Every watch opens a stream of its own, which decides where it starts. Once equal watches have reached the same
 * position, they share one stream, so a change crosses the network and is parsed once.
 */
export class WatchFeeds {
  /** By request: the feed that has delivered last. */
  readonly #latest = new Map<string, Feed>();

  add({ ranges, prev, only, progress, overflow }: WatchRequest, source: WatchSource): EngineStream<RawBatch> {
    // An overflow is the member's verdict on one consumer.
    const key = overflow === 'resume' ? JSON.stringify([ranges, prev, only, progress]) : undefined;
    const consumer: Consumer = { feed: { source, key, consumers: new Set(), pulling: false }, batches: [], bytes: 0 };
    consumer.feed.consumers.add(consumer);
    this.#pull(consumer.feed);
    return {
      next: () =>
        new Promise((resolve) => {
          consumer.wake = resolve;
          handOver(consumer);
          this.#pull(consumer.feed);
        }),
      close: () => {
        [consumer.batches, consumer.end] = [[], Promise.resolve(undefined)];
        handOver(consumer);
        if (consumer.feed.consumers.delete(consumer) && consumer.feed.consumers.size === 0) this.#close(consumer.feed);
      },
    };
  }

  #pull(feed: Feed): void {
    if (feed.pulling) return;
    feed.pulling = true;
    const page = feed.source.stream.next();
    const end = (): void => {
      this.#close(feed);
      for (const consumer of feed.consumers) {
        consumer.end = page as Promise<undefined>;
        handOver(consumer);
      }
    };
    page.then((batches) => (batches === undefined ? end() : this.#deliver(feed, batches)), end);
  }

  #deliver(feed: Feed, batches: readonly RawBatch[]): void {
    if (feed.consumers.size === 0) return;
    let bytes = 0;
    for (const { events } of batches) bytes += events.reduce((sum, event) => sum + bytesOf(event), overheadBytes);
    let wanted = false;
    for (const consumer of feed.consumers) {
      if (consumer.bytes >= behindBytesMax && feed.consumers.size > 1) {
        // Changes and progress before this batch are in its buffer.
        const source = feed.source.resume(batches[0]!.revision + (batches[0]!.kind === 'change' ? 0 : 1));
        feed.consumers.delete(consumer);
        consumer.feed = { source, key: feed.key, consumers: new Set([consumer]), pulling: false };
        // From its first pull on, the member buffers for it, which protects it from a compaction.
        this.#pull(consumer.feed);
        continue;
      }
      for (const batch of batches) consumer.batches.push(batch);
      consumer.bytes += bytes;
      handOver(consumer);
      wanted ||= consumer.bytes < readAheadBytes;
    }
    feed.pulling = false;
    feed.position = feed.source.position();
    if (wanted) this.#pull(this.#merge(feed));
  }

  /** @returns the feed that now serves the consumers of this one */
  #merge(feed: Feed): Feed {
    const { key, position } = feed;
    if (key === undefined || position === undefined) return feed;
    const other = this.#latest.get(key) ?? feed;
    this.#latest.set(key, feed);
    // A feed that is not pulling has only slow consumers, and may have fallen behind a compaction since.
    if (other === feed || other.position !== position || !other.pulling) return feed;
    const [kept, dropped] = other.consumers.size >= feed.consumers.size ? [other, feed] : [feed, other];
    for (const consumer of dropped.consumers) (consumer.feed = kept).consumers.add(consumer);
    dropped.consumers.clear();
    this.#latest.set(key, kept);
    this.#close(dropped);
    return kept;
  }

  #close(feed: Feed): void {
    feed.pulling = true;
    feed.source.stream.close();
    if (feed.key !== undefined && this.#latest.get(feed.key) === feed) this.#latest.delete(feed.key);
  }
}

function handOver(consumer: Consumer): void {
  const { wake, batches, end } = consumer;
  if (wake === undefined || (batches.length === 0 && end === undefined)) return;
  consumer.wake = undefined;
  consumer.batches = [];
  consumer.bytes = 0;
  wake(batches.length > 0 ? batches : end!);
}

function bytesOf(event: RawEvent): number {
  const own = event.type === 'put' ? event.entry.key.length + event.entry.value.length : event.key.length;
  return overheadBytes + own + (event.prev?.value.length ?? 0);
}
