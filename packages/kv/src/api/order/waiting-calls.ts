import { CoterieError } from '@coterie/errors';
import { heapLimitBytes } from '@coterie/system';
import type { KvLimits } from '../limits.js';
import type { Call } from './line.js';

/** What a waiting call counts for beside its request. */
const callBytes = 3 * 1024;
/** What a held write takes of the heap, and each of its targets. Values are stored outside the heap. */
const writeHeapBytes = 1_792;
const targetHeapBytes = 256;
/** The part of the heap that the held writes may take. */
const heapShare = 2 / 5;

/** Counts the calls that wait for their turn, against their limits. */
export class WaitingCalls {
  readonly #limits: Pick<KvLimits, 'waitingWrites' | 'waitingBytes'>;
  #heapBytesMax: number | undefined;
  #calls = 0;
  #bytes = 0;
  #heapBytes = 0;

  constructor(limits: KvLimits) {
    this.#limits = limits;
  }

  /** Names the limit that keeps a call from waiting, if there is one. */
  limitFor({ kind }: Call): string | undefined {
    if (this.#calls >= this.#limits.waitingWrites) return 'limit waitingWrites';
    if (this.#bytes >= this.#limits.waitingBytes) return 'limit waitingBytes';
    if (kind !== 'write') return undefined;
    this.#heapBytesMax ??= heapShare * heapLimitBytes();
    return this.#heapBytes >= this.#heapBytesMax ? 'their share of the heap: raise --max-old-space-size' : undefined;
  }

  overloaded(limit: string): CoterieError {
    const waiting = `${this.#calls} calls with ${this.#bytes} bytes`;
    const message = `${waiting} already wait for earlier calls of their keys (${limit})`;
    return new CoterieError('ERR_OVERLOADED', { message, outcome: 'not-applied' });
  }

  /** @param sign 1 when the wait begins, and -1 when it ends */
  count({ kind, changed }: Call, requestBytes: number, sign: 1 | -1): void {
    this.#calls += sign;
    this.#bytes += sign * (callBytes + requestBytes);
    if (kind === 'write') this.#heapBytes += sign * (writeHeapBytes + changed.length * targetHeapBytes);
  }
}
