import type { EngineStream, KvEngine } from '../../engine/engine.js';
import { clearInterval, setInterval } from '@coterie/system';

/** The longest that a timer can wait. */
const longestMs = 2 ** 31 - 1;

/**
 * Keeps the process alive for the calls of a store that does not do so itself (`unref`): it would end with status 0 and
 * the write not done otherwise.
 *
 * One timer that does nothing: while it holds the event loop, all that the store has running on it goes on.
 */
export class ProcessHold {
  #calls = 0;
  /** There while the store does not hold the process. */
  #timer: NodeJS.Timeout | undefined;

  /** @param on whether the store itself holds the process */
  storeHolds(on: boolean): void {
    if (on) {
      clearInterval(this.#timer);
      this.#timer = undefined;
      return;
    }
    this.#timer ??= setInterval(() => undefined, longestMs);
    if (this.#calls === 0) this.#timer.unref();
  }

  /** Holds the process until the call has ended. @returns the same promise */
  during<T>(call: Promise<T>): Promise<T> {
    if (this.#calls++ === 0) this.#timer?.ref();
    call.then(this.#ended, this.#ended);
    return call;
  }

  /**
   * As {@link during}, for reads, which are many: one that began before the store let the process go does not count.
   */
  duringRead<T>(call: Promise<T>): Promise<T> {
    return this.#timer === undefined ? call : this.during(call);
  }

  readonly #ended = (): void => {
    if (--this.#calls === 0) this.#timer?.unref();
  };
}

/** An engine whose calls hold the process. Watches do not, and the renewals of leases: they would never let it end. */
export function holdingEngine(engine: KvEngine, hold: ProcessHold): KvEngine {
  const held = <T>(stream: EngineStream<T>): EngineStream<T> => ({
    next: () => hold.duringRead(stream.next()),
    close: () => stream.close(),
  });
  return {
    write: (request, control) => {
      const written = engine.write(request, control);
      return request.kind === 'renewLeases' ? written : hold.during(written);
    },
    get: (request, control) => hold.duringRead(engine.get(request, control)),
    range: (request, control) => hold.duringRead(engine.range(request, control)),
    iterate: (request) => held(engine.iterate(request)),
    watch: (request) => engine.watch(request),
    lease: (request, control) => hold.duringRead(engine.lease(request, control)),
    leases: (request) => held(engine.leases(request)),
  };
}
