import type { CallOptions, Closable, Entry, Kv } from '@coterie/kv';
import { enterUntil } from '../kernel/acquire.js';
import { callOptions } from '../kernel/arguments.js';
import { Call } from '../kernel/call.js';
import { finalConflict } from '../kernel/errors.js';
import type { Entries as Acquired, Holding } from '../kernel/holding.js';
import { failureOf, rejectLater } from '../kernel/peer-failure.js';
import type { Ticket } from '../kernel/queue.js';
import { alone } from '../kernel/rules.js';
import type { Sessions } from '../kernel/sessions.js';
import { until, type Entries } from '../kernel/until.js';

/** This party's participation in one round of a double barrier. */
export interface Round extends Closable {
  /** Aborts when this process's session expires, so that the other parties continue without it. */
  readonly signal: AbortSignal;
  /**
   * Waits until all parties have called `leave`, except those that crashed.
   *
   * @throws CoterieError ERR_TIMEOUT, ERR_ABORTED; this party has left the round even then
   */
  leave(opts?: CallOptions): Promise<void>;
}

/** A barrier that a fixed number of parties enter together and leave together. */
export interface DoubleBarrier {
  /**
   * Waits until `count` parties have entered. A party that crashes before then is not counted.
   *
   * @throws CoterieError ERR_CONFLICT if the round is full, or its first party uses another count; ERR_LOCK_LOST; the
   *   errors of a mutex's `acquire`
   */
  enter(opts?: CallOptions): Promise<Round>;
}

type Party = Entry<string, Ticket>;

/** A round that has started. Its number is the lowest token of its parties. */
interface Begun {
  readonly round: number;
}

/** The location and size of a double barrier. */
export interface DoubleBarrierParts {
  readonly kv: Kv<string, Ticket>;
  readonly sessions: Sessions;
  /** For messages. */
  readonly name: string;
  readonly prefix: string;
  readonly count: number;
}

/**
 * A double barrier built on a queue.
 *
 * The first party to see enough entries writes the round's number into all of them, in one conditional write. A process
 * that was partitioned then and catches up from a snapshot still finds the round. The number disappears with the last
 * entry, however that one is removed.
 */
export class StoredDoubleBarrier implements DoubleBarrier {
  readonly #parts: DoubleBarrierParts;

  constructor(parts: DoubleBarrierParts) {
    this.#parts = parts;
  }

  async enter(opts?: CallOptions): Promise<Round> {
    const { kv, sessions, name, prefix, count } = this.#parts;
    const call = new Call(callOptions(opts), sessions.clock);
    const failure = failureOf(kv);
    if (failure !== undefined) return rejectLater(kv, failure, 'not-applied');
    const wanted = { kv, sessions, name, queues: [{ name, prefix, rule: alone }], ticket: { limit: count } };
    let round = 0;
    const holding = await enterUntil(wanted, call, async (entries, lost) => {
      round = await this.#begin(entries, lost, call);
    });
    const close = () => holding.close();
    const leave = (options?: CallOptions) => this.#leave(holding, round, options);
    return { signal: holding.signal, leave, close, [Symbol.asyncDispose]: close };
  }

  /** @returns the round that this entry is in, or the parties for a new round once there are enough */
  #roundOrParties({ keys }: Acquired, entries: Entries<Ticket>, isNew: boolean): Begun | readonly Party[] | undefined {
    const { name, count } = this.#parts;
    const all = [...entries.values()];
    // The first entry sets the count. Parties with another count are about to leave, and are not counted.
    const { limit = count } = all[0]?.value ?? {};
    const matching = all.filter(({ value }) => (value.limit ?? count) === count);
    // The state may be older than this entry, and then lacks it.
    const place = matching.findIndex(({ key }) => key === keys[0]);
    const round = roundOf(matching[place]);
    if (round !== undefined) return { round };
    if (isNew && place >= 0 && limit !== count) {
      throw finalConflict(`${name} is for ${limit} parties, as set by the first to enter, not for ${count}`);
    }
    if (place >= count) {
      throw finalConflict(`${name} is full: ${count} parties have already entered`);
    }
    const busy = all.some((party) => roundOf(party) !== undefined);
    return !busy && matching.length >= count ? matching.slice(0, count) : undefined;
  }

  async #begin(own: Acquired, lost: Promise<never>, call: Call): Promise<number> {
    const { kv, sessions, prefix } = this.#parts;
    let isNew = true;
    const look = (entries: Entries<Ticket>) => {
      const found = this.#roundOrParties(own, entries, isNew);
      // The state may be older than this entry.
      if (entries.has(own.keys[0]!)) isNew = false;
      return found;
    };
    for (;;) {
      const seen = await until(kv, { prefix }, look, call, sessions.clock, { lost, outcome: 'not-applied' });
      if ('round' in seen) return seen.round;
      const data = seen[0]!.createRevision;
      // Only the first writer succeeds. The others find the round in the next state.
      const compare = seen.map(({ key, modRevision }) => kv.cmp.modRevision(key, '==', modRevision));
      const success = seen.map(({ key, value }) => kv.op.put(key, { ...value, data }, { lease: 'keep' }));
      await kv.txn({ compare, success }, call.rest());
    }
  }

  async #leave(holding: Holding, round: number, opts: CallOptions | undefined): Promise<void> {
    const { kv, sessions, prefix } = this.#parts;
    const call = new Call(callOptions(opts), sessions.clock);
    await holding.release(call.rest());
    const gone = (entries: Entries<Ticket>) =>
      [...entries.values()].some((party) => roundOf(party) === round) ? undefined : true;
    await until(kv, { prefix }, gone, call, sessions.clock);
  }
}

function roundOf(party: Party | undefined): number | undefined {
  return party?.value.data as number | undefined;
}
