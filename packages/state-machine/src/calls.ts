import { CoterieError, type ErrorCode } from '@coterie/errors';
import type { Clock, RaftNode, Random, ReadWaiter } from '@coterie/raft';

/** A command in the log begins with its call's tag: two random numbers of the handle, and a counter. */
export const tagBytes = 18;
const commandBytesMax = 1 << 20;
const pendingCallsMax = 10_000;
const pendingBytesMax = 8 << 20;

interface Call extends Omit<ReadWaiter, 'settle'> {
  /** Undefined for a read. */
  readonly command: Uint8Array | undefined;
  readonly startMs: number;
  settle(error: Error | undefined, result?: unknown): void;
  /** The term in which it was given to the node. */
  term?: number;
}

/**
 * The pending proposals and reads. A command is applied at most once because it is sent at most once: neither the node
 * nor `WsTransport` repeats a forwarded command.
 */
export class Calls {
  /** By tag, oldest first. */
  readonly pending = new Map<string, Call>();
  readonly #unsent = new Set<Call>();
  readonly #tag = Buffer.alloc(tagBytes);
  #count = 0;
  #bytes = 0;

  constructor(private readonly parts: { clock: Clock; random: Random }) {
    for (const at of [0, 6]) this.#tag.writeUIntLE(parts.random.nextInt(2 ** 47), at, 6);
  }

  add(given: Uint8Array | undefined): Promise<unknown> {
    this.#tag.writeUIntLE(++this.#count, 12, 6);
    const [tag, bytes] = [this.#tag.toString('hex'), given?.length ?? 0];
    if (bytes > commandBytesMax) {
      const message = `a command has at most ${commandBytesMax} bytes, not ${bytes}`;
      throw new CoterieError('ERR_TOO_LARGE', { message, limit: commandBytesMax, outcome: 'not-applied' });
    }
    return new Promise((resolve, reject) => {
      const settle: Call['settle'] = (error, result) => {
        call.cancelled = true;
        this.#unsent.delete(call);
        if (this.pending.delete(tag)) this.#bytes -= bytes;
        if (error === undefined) resolve(result);
        else reject(error);
      };
      const command = given && Buffer.concat([this.#tag, given]);
      const call: Call = { command, settle, startMs: this.parts.clock.now(), cancelled: false };
      this.pending.set(tag, call);
      this.#unsent.add(call);
      this.#bytes += bytes;
      if (this.pending.size > pendingCallsMax || this.#bytes > pendingBytesMax)
        fail(call, 'ERR_OVERLOADED', `at most ${pendingCallsMax} calls of ${pendingBytesMax} bytes may be pending`);
    });
  }

  send(node: RaftNode): void {
    for (const call of this.#unsent) {
      if (call.command === undefined) node.read(call);
      else if (!node.submit([call.command]).ok) return;
      call.term = node.term;
      this.#unsent.delete(call);
    }
  }

  /** Rejects overdue calls, and commands that a new leader's entries have overtaken: those are probably lost. */
  sweep(timeoutMs: number, appliedTerm: number, problems: readonly string[]): void {
    const dueMs = this.parts.clock.now() - timeoutMs;
    const message = [`no answer from a leader in ${timeoutMs} ms`, ...problems].join('; ');
    for (const call of this.pending.values()) {
      if (call.startMs <= dueMs) fail(call, call.term === undefined ? 'ERR_NO_LEADER' : 'ERR_TIMEOUT', message);
      else if (call.command && (call.term ?? Infinity) < appliedTerm) fail(call, 'ERR_TIMEOUT', 'the leader changed');
    }
  }

  failAll(cause: CoterieError): void {
    for (const call of this.pending.values()) fail(call, cause.code, cause.message, { cause, retryable: false });
  }
}

function fail(call: Call, code: ErrorCode, message: string, fields?: object): void {
  const outcome = call.term === undefined ? 'not-applied' : 'unknown';
  call.settle(new CoterieError(code, { message, ...fields, ...(call.command && { outcome }) }));
}
