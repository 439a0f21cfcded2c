import { CoterieError } from '@coterie/errors';
import { wallNow } from '@coterie/system';

/*
 * Servers send messages by overwriting one key, so the store's history is their log. A batch is one or more lines of
 * text. It is cut into frames, each of which is one value: `1 <sender> <wall time> <index> <count>\n<bytes>`.
 */

/** The most messages in a batch. A message's position in the log is `revision * batchMessages + index`. */
export const batchMessages = 1_024;
const frameBytes = 512 * 1_024;
/** The most characters of messages that wait in one server to be committed. */
const waitingMax = 64 * 2 ** 20;

/** A parsed frame. */
export interface Frame {
  readonly sender: string;
  readonly sentAtMs: number;
  readonly index: number;
  readonly count: number;
  readonly body: Buffer;
}

/** @returns undefined for a value of another format */
export function parseFrame(value: Uint8Array): Frame | undefined {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.length);
  const [head, sender = '', time, index, count] =
    /^1 (\w+) (\d+) (\d+) (\d+)\n/.exec(bytes.toString('latin1', 0, 64)) ?? [];
  if (head === undefined) return undefined;
  const body = bytes.subarray(head.length);
  return { sender, sentAtMs: Number(time), index: Number(index), count: Number(count), body };
}

/** Joins frames to batches. It drops a batch of which a frame is missing. */
export class Reassembler {
  /** The frames of each sender's incomplete batch. */
  readonly partial = new Map<string, Buffer[]>();

  /** @returns the messages of the batch that this frame completes */
  add({ sender, index, count, body }: Frame): string[] {
    const parts = index === 0 ? [] : this.partial.get(sender);
    this.partial.delete(sender);
    if (parts?.length !== index) return [];
    if (parts.push(body) === count) return Buffer.concat(parts).toString().split('\n');
    this.partial.set(sender, parts);
    return [];
  }
}

/** Merges the messages that are sent while a commit is in flight into the next one. */
export class Outbox {
  readonly #sender: string;
  readonly #put: (frame: Uint8Array) => Promise<unknown>;
  #next: { readonly lines: string[]; readonly sent: Promise<void> } | undefined;
  #inFlight: Promise<void>;
  #waiting = 0;

  /** @param opened nothing is sent before it resolves */
  constructor(sender: string, opened: Promise<void>, put: (frame: Uint8Array) => Promise<unknown>) {
    this.#inFlight = opened;
    this.#sender = sender;
    this.#put = put;
  }

  /**
   * Resolves when the message is committed. Messages that are sent together share the promise.
   *
   * @throws CoterieError ERR_OVERLOADED; the errors of any write
   */
  send(line: string): Promise<void> {
    if (this.#waiting + line.length > waitingMax) {
      const message = `more than ${waitingMax} characters of Socket.IO messages would wait to be committed`;
      return Promise.reject(new CoterieError('ERR_OVERLOADED', { message, outcome: 'not-applied' }));
    }
    this.#waiting += line.length;
    if (this.#next === undefined) {
      const lines: string[] = [];
      const sent: Promise<void> = Promise.allSettled([this.#inFlight]).then(() => {
        this.#next = undefined;
        this.#inFlight = sent;
        return this.#write(lines);
      });
      this.#next = { lines, sent };
    }
    this.#next.lines.push(line);
    return this.#next.sent;
  }

  /** Resolves when the messages so far are committed or have failed. */
  idle(): Promise<unknown> {
    return Promise.allSettled([this.#next?.sent ?? this.#inFlight]);
  }

  async #write(lines: readonly string[]): Promise<void> {
    const puts: Promise<unknown>[] = [];
    let characters = 0;
    for (let from = 0, to = 0; from < lines.length; from = to) {
      const limit = characters + frameBytes;
      while (to < lines.length && to - from < batchMessages && characters < limit) characters += lines[to++]!.length;
      const body = Buffer.from(lines.slice(from, to).join('\n'));
      const count = Math.ceil(body.length / frameBytes);
      for (let index = 0; index < count; index++) {
        const head = Buffer.from(`1 ${this.#sender} ${Math.round(wallNow())} ${index} ${count}\n`);
        puts.push(this.#put(Buffer.concat([head, body.subarray(index * frameBytes, (index + 1) * frameBytes)])));
      }
    }
    await Promise.allSettled(puts);
    this.#waiting -= characters;
    await Promise.all(puts);
  }
}
