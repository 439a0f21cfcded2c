import type { Message } from '../core/messages.js';
import type { Transport } from '../ports/transport.js';

/**
 * Batches the messages of one event-loop iteration into one frame per member.
 *
 * An append without entries only carries the commit index and blocks nothing, so it may wait until the end of the
 * iteration. By then, the clients of the committed writes have often sent new commands, whose append replaces it. With
 * few clients, that saves half of all frames, responses and wake-ups.
 */
export class TurnOutbox {
  readonly #transport: Transport;
  /**
   * One non-empty list per member. Not a Map: each time a long-lived one is cleared, V8 allocates a new table in the
   * old generation (`OrderedHashTable::Clear`), and the previous table retains its messages until a full collection.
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
    // A later append of the same term supersedes it, and Raft tolerates lost messages.
    const last = waiting.at(-1)!;
    if (isCommitOnly(last) && message.type === 'append' && message.term === last.term) waiting.pop();
    waiting.push(message);
  }

  /** Sends all but commit-only appends. @returns whether any are left for the end of the iteration */
  flushUrgent(): boolean {
    if (this.#waiting.length === 0) return false;
    for (const messages of this.#take()) {
      if (messages.every(isCommitOnly)) this.#waiting.push(messages);
      else this.#transport.send(messages[0]!.to, messages);
    }
    return this.#waiting.length > 0;
  }

  flush(): void {
    for (const messages of this.#take()) this.#transport.send(messages[0]!.to, messages);
  }

  #take(): Message[][] {
    const waiting = this.#waiting;
    this.#waiting = [];
    return waiting;
  }
}

function isCommitOnly(message: Message): boolean {
  return message.type === 'append' && message.entries.length === 0;
}
