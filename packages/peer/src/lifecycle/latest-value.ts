import type { EngineStream } from '@coterie/kv';

/** An observable value. A slow reader gets only the latest value, so nothing is queued. */
export class LatestValue<T> {
  #value: T;
  #version = 0;
  #closed = false;
  readonly #wakers = new Set<() => void>();

  constructor(value: T) {
    this.#value = value;
  }

  get value(): T {
    return this.#value;
  }

  set(value: T): void {
    this.#value = value;
    this.#version++;
    this.#wake();
  }

  /** Streams end after the last value was read. */
  close(): void {
    this.#closed = true;
    this.#wake();
  }

  /** Yields the current value first. */
  stream(): EngineStream<T> {
    let seen = -1;
    let ended = false;
    let waker: (() => void) | undefined;
    const settle = (): readonly T[] | undefined => {
      if (ended || seen === this.#version) return undefined;
      seen = this.#version;
      return [this.#value];
    };
    return {
      next: () =>
        new Promise((resolve) => {
          const now = settle();
          if (now !== undefined || ended || this.#closed) {
            resolve(now);
            return;
          }
          waker = () => {
            this.#wakers.delete(waker!);
            resolve(settle());
          };
          this.#wakers.add(waker);
        }),
      close: () => {
        ended = true;
        waker?.();
      },
    };
  }

  #wake(): void {
    for (const waker of [...this.#wakers]) waker();
  }
}
