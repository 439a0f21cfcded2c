import { channelSourceSymbol, type WithChannelSource } from '../../channels/connection.js';
import type { CallControl, EngineStream, KvEngine } from '../../engine/engine.js';
import { clearInterval, setInterval } from '@coterie/system';

/** The longest delay of a Node.js timer. */
const longestMs = 2 ** 31 - 1;

/**
 * Keeps the process alive during the calls of an unreferenced store. Otherwise the process could exit with status 0
 * before a write is done.
 *
 * It uses one idle timer. While that keeps the event loop alive, the store's own timers and sockets run too.
 */
export class ProcessHold {
  #calls = 0;
  /** Set while the store is unreferenced. */
  #timer: NodeJS.Timeout | undefined;

  /** @param on whether the store itself keeps the process alive */
  storeHolds(on: boolean): void {
    if (on) {
      clearInterval(this.#timer);
      this.#timer = undefined;
      return;
    }
    this.#timer ??= setInterval(() => undefined, longestMs);
    if (this.#calls === 0) this.#timer.unref();
  }

  /**
   * Keeps the process alive until the call settles.
   *
   * @returns the same promise
   */
  during<T>(call: Promise<T>): Promise<T> {
    if (this.#calls++ === 0) this.#timer?.ref();
    call.then(this.#ended, this.#ended);
    return call;
  }

  /** A cheaper {@link during} for reads. It ignores a read that started before `unref`. */
  duringRead<T>(call: Promise<T>): Promise<T> {
    return this.#timer === undefined ? call : this.during(call);
  }

  readonly #ended = (): void => {
    if (--this.#calls === 0) this.#timer?.unref();
  };
}

/** The control of an automatic lease renewal, or of the read that belongs to a watch. */
export type BackgroundControl = CallControl & { readonly background?: true };

/** Wraps an engine so that its calls keep the process alive, except watches and automatic renewals, which never end. */
export function holdingEngine(engine: KvEngine, hold: ProcessHold): KvEngine {
  const held = <T>(stream: EngineStream<T>): EngineStream<T> => ({
    next: () => hold.duringRead(stream.next()),
    close: () => stream.close(),
  });
  return {
    write: (request, control: BackgroundControl) => {
      const written = engine.write(request, control);
      return control.background ? written : hold.during(written);
    },
    get: (request, control) => hold.duringRead(engine.get(request, control)),
    range: (request, control: BackgroundControl) => {
      const read = engine.range(request, control);
      return control.background ? read : hold.duringRead(read);
    },
    ...(engine.versions && { versions: (request, control) => hold.duringRead(engine.versions!(request, control)) }),
    iterate: (request) => held(engine.iterate(request)),
    watch: (request) => engine.watch(request),
    lease: (request, control) => hold.duringRead(engine.lease(request, control)),
    leases: (request) => held(engine.leases(request)),
    ...(engine.subscribers && {
      subscribers: (request, control) => hold.duringRead(engine.subscribers!(request, control)),
    }),
    // The timer of their timeouts keeps the process alive for the other calls of channels.
    ...{ [channelSourceSymbol]: (engine as Partial<WithChannelSource>)[channelSourceSymbol] },
    ...(engine.channelFeed && {
      channelFeed: (request) => engine.channelFeed!(request),
      channelSend: (request, control) => engine.channelSend!(request, control),
    }),
  };
}
