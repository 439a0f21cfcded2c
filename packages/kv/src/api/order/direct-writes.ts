import type { WriteRequest } from '../../command/operation.js';
import { Call } from './line.js';
import { changedBy, type Target } from './targets.js';

/** How many writes share one call. */
const writesMax = 32;

/** Is called with the outcome of each write. */
export interface WriteObserver {
  readonly succeeded: () => void;
  readonly failed: (error: unknown) => void;
}

/**
 * Consecutive writes that were sent while no call was slow. They share one call, which ends with the last of them, and
 * one pair of handlers. Otherwise a pending put would take a third more memory.
 */
export class DirectWrites implements WriteObserver {
  readonly call: Call;
  readonly succeeded: () => void;
  readonly failed: (error: unknown) => void;
  readonly #changed: Target[];
  #count = 1;
  #pending = 1;

  /** @param end is called for each write, and gets the call if that has ended too */
  constructor(
    first: WriteRequest,
    end: (call: Call | undefined, hasSucceeded: boolean) => void,
    observer: WriteObserver,
  ) {
    this.#changed = changedBy(first);
    this.call = new Call(first.kind === 'revokeLease' ? 'barrier' : 'write', this.#changed);
    this.call.start();
    this.succeeded = () => {
      end(--this.#pending === 0 ? this.call : undefined, true);
      observer.succeeded();
    };
    this.failed = (error) => {
      end(--this.#pending === 0 ? this.call : undefined, false);
      observer.failed(error);
    };
  }

  /** @returns false if the write needs a new call */
  add(request: WriteRequest): boolean {
    // A call that has joined lines or has ended takes no more targets.
    if (this.#count === writesMax || this.call.list === undefined || this.call.kind !== 'write') return false;
    for (const target of changedBy(request)) this.#changed.push(target);
    this.#count++;
    this.#pending++;
    return true;
  }
}
