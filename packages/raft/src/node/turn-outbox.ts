import type { Message } from '../core/messages.js';
import type { Transport } from '../ports/transport.js';

/**
 * What a turn sends: one frame a member.
 *
 * An append without entries tells a follower how far the log is committed, and nothing waits for it: it may stay until
 * the end of the turn of the event loop. There the commands that came in answer to what has just been committed become
 * an append that tells the same, and takes its place: with few clients that is half of all frames, answers and
 * awakenings.
 */
export class TurnOutbox {
  readonly #transport: Transport;
  /**
   * A list for each member, never empty. Not a Map: V8 gives one that lives long a new table in the old generation
   * whenever it is emptied (`OrderedHashTable::Clear`), and the last table keeps its messages until a full collection.
   */
  #waiting: Message[][] = [];

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  push(message: Message): void {
    const waiting = this.#waiting.find((messages) => messages[0]!.to === message.to);
    if (waiting === undefined) {
      this.#waiting.push([message]);
      return;
    }
    // The later one of the same leader and term knows at least as much, and messages may be lost at any time.
    const last = waiting.at(-1)!;
    if (tellsCommit(last) && message.type === 'append' && message.term === last.term) waiting.pop();
    waiting.push(message);
  }

  /** Sends what others wait for. @returns whether something is left for the end of the turn */
  flushUrgent(): boolean {
    if (this.#waiting.length === 0) return false;
    for (const messages of this.#take()) {
      if (messages.every(tellsCommit)) this.#waiting.push(messages);
      else this.#transport.send(messages[0]!.to, messages);
    }
    return this.#waiting.length > 0;
  }

  /** Sends everything. */
  flush(): void {
    for (const messages of this.#take()) this.#transport.send(messages[0]!.to, messages);
  }

  #take(): Message[][] {
    const waiting = this.#waiting;
    this.#waiting = [];
    return waiting;
  }
}

function tellsCommit(message: Message): boolean {
  return message.type === 'append' && message.entries.length === 0;
}
