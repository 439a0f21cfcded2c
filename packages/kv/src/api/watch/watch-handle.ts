import type { KvWatch } from './kv-watch.js';
import { onceUnreachable } from '../runtime/unreachable.js';
import type { Watch, WatchBatch } from './watch.js';

/**
 * The application's handle of a watch. If it is garbage collected without `close`, the watch ends. The library
 * references it only while a caller waits for it.
 */
export class WatchHandle implements Watch<unknown, unknown> {
  readonly ready: Promise<{ readonly revision: number }>;
  readonly #watch: KvWatch;

  constructor(watch: KvWatch) {
    this.#watch = watch;
    this.ready = watch.ready;
    watch.heldBy(this);
    closeWith(this, watch);
  }

  get revision(): number {
    return this.#watch.revision;
  }

  next(): Promise<IteratorResult<WatchBatch<unknown, unknown>, undefined>> {
    return this.#watch.next(this);
  }

  return(): Promise<IteratorResult<WatchBatch<unknown, unknown>, undefined>> {
    return this.#watch.return();
  }

  close(): Promise<void> {
    return this.#watch.close();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** A separate function, so that the closure does not capture the handle. */
function closeWith(handle: WatchHandle, watch: KvWatch): void {
  // The store retains an open watch. An ended one can refer to its handle, through the stack trace of its error or of
  // its signal's reason, so a strong reference here would retain both forever.
  const weak = new WeakRef(watch);
  onceUnreachable(handle, () => void weak.deref()?.close());
}
