import type { Call } from '../kernel/call.js';
import { defaultRetention } from './retention.js';
import type { TopicPlace } from './topic-options.js';

type Written = Promise<{ readonly revision: number }>;

/**
 * Writes a topic's messages between two trims, in call order and with the topic's `retention.ms`.
 *
 * While that is unknown, a write is a transaction that requires the topic to have none. So the default costs neither a
 * read nor a wait. If the topic has one, the transaction returns it, and the message takes a second commit.
 * That recurs after each trim, which replaces the writer. Other writes can pass such a message unless they await it.
 */
export class MessageWriter {
  /** The topic's `retention.ms`, once it is known. */
  ms: number | undefined;
  /** Resolves when the latest message that may need a second commit has been sent for the last time. */
  #turn: Promise<void> | undefined;

  write(place: TopicPlace, key: string, text: string, call: Call): Written {
    const ttlMs = place.retention.ms ?? this.ms;
    if (ttlMs !== undefined && this.#turn === undefined) return place.kv.put(key, text, { ttlMs, ...call.rest() });
    return this.#writeInTurn(place, key, text, call);
  }

  /** Calls back once no message waits for a second commit, which a new writer's messages would overtake. */
  whenIdle(callback: () => void): void {
    if (this.#turn === undefined) callback();
    else void this.#turn.then(() => this.whenIdle(callback));
  }

  async #writeInTurn(place: TopicPlace, key: string, text: string, call: Call): Written {
    const earlier = this.#turn;
    let pass!: () => void;
    const turn = new Promise<void>((resolve) => (pass = resolve));
    this.#turn = turn;
    try {
      if (place.retention.ms === undefined && this.ms === undefined) {
        const written = await this.#writeUnlessConfigured(place, key, text, call);
        if (written !== undefined) return written;
      }
      if (earlier !== undefined) await call.wait(earlier);
    } finally {
      // A message that has given up must not let later ones overtake earlier ones.
      void Promise.resolve(earlier).then(() => {
        if (this.#turn === turn) this.#turn = undefined;
        pass();
      });
    }
    // Sent before the turn passes. The next message does not wait for the answer.
    return place.kv.put(key, text, { ttlMs: place.retention.ms ?? this.ms, ...call.rest() });
  }

  async #writeUnlessConfigured(place: TopicPlace, key: string, text: string, call: Call) {
    const { kv } = place;
    const stored = `${place.retentionPrefix}ms`;
    const done = await kv.txn(
      {
        compare: [kv.cmp.version(stored, '==', 0)],
        success: [kv.op.put(key, text, { ttlMs: defaultRetention.ms })],
        failure: [kv.op.get(stored)],
      },
      call.rest(),
    );
    if (!done.succeeded) {
      this.ms ??= Number(done.results[0]!.value);
      return undefined;
    }
    if (this.ms === undefined) {
      this.ms = defaultRetention.ms;
      // The transactions that are under way will succeed too, so later messages need not wait for them.
      this.#turn = undefined;
    }
    return done;
  }
}
