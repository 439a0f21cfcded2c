import { CoterieError } from '@coterie/errors';
import type { KvClock } from '../api/runtime/system-time.js';
import type { ChannelPiece, EngineStream, HandledPiece } from '../engine/engine.js';
import { Feed, type FeedGuard } from './feed.js';
import type { ChannelHub } from './hub.js';

/** Serves `channelFeed` and `channelSend` for the handles behind one engine or connection. */
export class ChannelFeeds {
  readonly #hub: (signal: AbortSignal) => Promise<ChannelHub>;
  readonly #clock: Pick<KvClock, 'now'>;
  readonly #guard: (() => FeedGuard) | undefined;
  readonly #feeds = new Map<number, Feed>();
  #lastId = 0;

  /**
   * @param hub waits until the hub takes connections
   * @param guard given for a remote client, whose connection has one feed at a time
   */
  constructor(hub: (signal: AbortSignal) => Promise<ChannelHub>, clock: Pick<KvClock, 'now'>, guard?: () => FeedGuard) {
    this.#hub = hub;
    this.#clock = clock;
    this.#guard = guard;
  }

  open(): EngineStream<number | Uint8Array> {
    const id = ++this.#lastId;
    const closing = new AbortController();
    let feed: Feed | undefined;
    const close = (): void => {
      closing.abort();
      this.#end(id);
    };
    const connect = async (): Promise<readonly number[]> => {
      const hub = await this.#hub(closing.signal);
      closing.signal.throwIfAborted();
      if (this.#guard !== undefined) for (const earlier of this.#feeds.keys()) this.#end(earlier);
      feed = new Feed(hub, this.#clock, this.#guard?.());
      this.#feeds.set(id, feed);
      return [id, hub.startedMs];
    };
    const failed = (error: unknown): undefined => {
      if (closing.signal.aborted) return undefined;
      close();
      throw error;
    };
    return { next: () => (feed?.next() ?? connect()).catch(failed), close };
  }

  send(piece: ChannelPiece): Promise<HandledPiece> {
    return this.#feeds.get(piece.feed)?.send(piece) ?? Promise.reject(closedFeed());
  }

  #end(id: number): void {
    this.#feeds.get(id)?.lost(closedFeed());
    this.#feeds.delete(id);
  }
}

function closedFeed(): CoterieError {
  return new CoterieError('ERR_CLOSED', { message: 'the connection for channels is closed' });
}
