import type { Allowance } from '../budget/budget.js';
import type { Parser } from '../wire/codec.js';

const empty: Buffer = Buffer.alloc(0);
/** An open stream can always hold this much of requests, even while a large revision overdraws the budget. */
const guaranteedRequestBytes = 8 << 10;

/**
 * Collects the requests of one call. It never pauses the sender, because a paused stream buffers bytes that the budget
 * does not see. Chunks are copied, because a small one keeps its whole read buffer alive.
 */
export class Inbox {
  readonly #parse: Parser;
  readonly #memory: Allowance;
  /** Bytes before `#end` are never overwritten: decoded requests refer to them. */
  #buffer = empty;
  #start = 0;
  #end = 0;
  #ended = false;
  #streaming = false;
  #heldBytes = 0;
  #wake: (() => void) | undefined;

  constructor(parse: Parser, memory: Allowance) {
    this.#parse = parse;
    this.#memory = memory;
  }

  /** @throws StatusError ResourceExhausted */
  push(chunk: Buffer): void {
    if (this.#ended) return;
    if (this.#end + chunk.length > this.#buffer.length) {
      const pending = this.#buffer.subarray(this.#start, this.#end);
      const capacity = Math.ceil(pending.length * 1.5) + chunk.length;
      this.#hold(capacity - this.#buffer.length);
      this.#buffer = Buffer.allocUnsafe(capacity);
      [this.#start, this.#end] = [0, pending.copy(this.#buffer)];
    }
    this.#end += chunk.copy(this.#buffer, this.#end);
    this.#wake?.();
  }

  end(): void {
    this.#ended = true;
    this.#wake?.();
  }

  /** Discards the pending bytes and all later ones. */
  close(): void {
    this.#release();
    this.end();
  }

  /** Returns the next request and holds its `heapBytes`, or undefined after the last one. @throws StatusError */
  async next(): Promise<ReturnType<Parser>> {
    for (;;) {
      if (this.#start < this.#end) {
        const turn = this.#memory.turn();
        if (turn !== undefined) await turn;
        const parsed = this.#parse(this.#buffer.subarray(this.#start, this.#end), this.#ended);
        if (parsed !== undefined) {
          this.#start += parsed.length;
          this.#hold(parsed.heapBytes);
          return parsed;
        }
      }
      if (this.#ended) return undefined;
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
  }

  /** The requests of a stream. Each counts until the next one is asked for. */
  async *[Symbol.asyncIterator](): AsyncGenerator<object, void> {
    for (let parsed = await this.next(); parsed !== undefined; parsed = await this.next()) {
      this.#streaming = true;
      yield parsed.message;
      this.#hold(-parsed.heapBytes);
      if (this.#start === this.#end) this.#release();
    }
  }

  /** A negative number releases bytes. */
  #hold(bytes: number): void {
    if (!this.#streaming) this.#memory.hold(bytes);
    else if (this.#heldBytes + bytes <= guaranteedRequestBytes) this.#memory.add(bytes);
    else this.#memory.holdForStream(bytes);
    this.#heldBytes += bytes;
  }

  #release(): void {
    this.#hold(-this.#buffer.length);
    [this.#buffer, this.#start, this.#end] = [empty, 0, 0];
  }
}
