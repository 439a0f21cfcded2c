import { CoterieError } from '@coterie/errors';
import { jsonText, type AnyKv, type CallOptions, type Kv } from '@coterie/kv';
import { callOptions, checkText } from '../kernel/arguments.js';
import { Call } from '../kernel/call.js';
import { finalConflict, lockLost } from '../kernel/errors.js';
import { refuseLost } from '../kernel/hold.js';
import type { Holding } from '../kernel/holding.js';
import { readQueue, type Queue, type QueueEntry, type Ticket } from '../kernel/queue.js';
import type { Sessions } from '../kernel/sessions.js';
import { HeldLock, type Held } from '../locks/lock.js';

/** A held leadership. `await using` resigns it. */
export interface Lead<T extends AnyKv = Kv, D = unknown> extends Held<T> {
  /**
   * Publishes a new value to observers.
   *
   * @throws CoterieError ERR_LOCK_LOST; the errors of any write
   */
  proclaim(value: D, opts?: CallOptions): Promise<void>;
  /**
   * Transfers the leadership to the candidate with this id. Candidates that were ahead of it keep waiting. Inside
   * `runWhileLeader`, the work is told to stop first, and the candidate leads once it has stopped.
   *
   * If the store does not respond, the leadership is given up.
   *
   * @throws CoterieError ERR_CONFLICT if no candidate with this id is waiting; ERR_LOCK_LOST
   */
  transferTo(id: string, opts?: CallOptions): Promise<void>;
  /**
   * Gives up the leadership.
   *
   * @returns false if it had already ended
   */
  resign(opts?: CallOptions): Promise<boolean>;
}

/** Longer than any peer name. */
const idLengthMax = 1_000;
/** The most candidates that one write moves to the end of the queue. */
const movedAtOnce = 60;
/** How often a transfer is tried while the successor's entry keeps changing. */
const transferAttempts = 16;

/** The dependencies of a leadership. */
export interface LeadParts {
  readonly tickets: Kv<string, Ticket>;
  readonly queue: Queue;
  readonly sessions: Sessions;
}

export class HeldLead<T extends AnyKv, D> extends HeldLock<T> implements Lead<T, D> {
  readonly #holding: Holding;
  readonly #parts: LeadParts;
  /** The candidate that leads once the running work has ended. */
  #successor: string | undefined;
  #working = false;

  constructor(kv: T, holding: Holding, parts: LeadParts) {
    super(kv, holding);
    this.#holding = holding;
    this.#parts = parts;
  }

  async proclaim(value: D, opts?: CallOptions): Promise<void> {
    const { tickets, sessions } = this.#parts;
    const call = callOptions(opts);
    if (value !== undefined) jsonText(value, 'value');
    const ticket: Ticket = { member: sessions.member, data: value };
    if (!this.#holding.held) await refuseLost(tickets, this.#holding);
    const success = [tickets.op.put(this.#holding.entries.keys[0]!, ticket, { lease: 'keep' })];
    const { succeeded } = await tickets.txn({ compare: [this.#holding.cmp()], success }, call);
    if (!succeeded) throw this.#lost();
  }

  #lost(): CoterieError {
    const why = 'it is no longer held in the store';
    this.#holding.lost(why);
    return lockLost(this.#holding.name, why);
  }

  async transferTo(id: string, opts?: CallOptions): Promise<void> {
    const { sessions, queue, tickets } = this.#parts;
    checkText(id, 'id', idLengthMax);
    const call = new Call(callOptions(opts), sessions.clock);
    if (!this.#holding.held) await refuseLost(tickets, this.#holding);
    if (this.#working) {
      const { entries } = await readQueue(tickets, queue, call.rest());
      if (!this.#behind(entries).some(({ ticket }) => ticket.member === id)) throw this.#notCandidate(id);
      this.#successor = id;
      this.#holding.stopWork(
        new CoterieError('ERR_LOCK_LOST', { message: `${queue.name}: leadership is being transferred to '${id}'` }),
      );
      return;
    }
    await this.#transfer(id, call);
  }

  /** @throws CoterieError ERR_LOCK_LOST if its own entry is gone, which the watch may not have reported yet */
  #behind([...entries]: Iterable<QueueEntry>): QueueEntry[] {
    if (!entries.some(({ revision }) => revision === this.token)) throw this.#lost();
    return entries.filter(({ revision }) => revision > this.token);
  }

  #notCandidate(id: string): CoterieError<'ERR_CONFLICT'> {
    return finalConflict(`${this.#parts.queue.name}: '${id}' is not a candidate`);
  }

  /**
   * Moves the candidates ahead of the successor behind it, and resigns. They must enter the queue again, because a
   * token older than the next leader's must never lead after it.
   */
  async #transfer(id: string, call: Call): Promise<void> {
    const { queue, tickets } = this.#parts;
    const [own] = this.#holding.entries.keys;
    for (let attempt = 0; attempt < transferAttempts;) {
      const { entries } = await readQueue(tickets, queue, call.rest());
      const behind = this.#behind(entries);
      const at = behind.findIndex(({ ticket }) => ticket.member === id);
      if (at < 0) throw this.#notCandidate(id);
      const { key, revision } = behind[at]!;
      const before = behind.slice(0, Math.min(at, movedAtOnce));
      const last = before.length === at;
      const spec = {
        compare: [this.#holding.cmp(), tickets.cmp.createRevision(key, '==', revision)],
        success: [...before.map((entry) => entry.key), ...(last ? [own!] : [])].map((each) => tickets.op.delete(each)),
      };
      let succeeded = false;
      const move = async (): Promise<void> => {
        ({ succeeded } = await tickets.txn(spec, call.rest()));
        if (succeeded && last) this.#holding.lost(`it went to '${id}'`);
      };
      await (last ? this.#holding.handOver(move) : move());
      if (succeeded && last) return;
      // A batch was moved, the successor has left, or the leadership is lost. The next read shows which.
      if (!succeeded) attempt++;
      if (!this.#holding.held) throw this.#lost();
    }
    const message = `${queue.name}: the candidacy of '${id}' kept changing during the transfer`;
    throw new CoterieError('ERR_CONFLICT', { message, outcome: 'not-applied' });
  }

  resign(opts?: CallOptions): Promise<boolean> {
    return this.release(opts);
  }

  /** Whether the work itself has resigned. */
  get resigned(): boolean {
    return this.#holding.released;
  }

  /** Runs the leader's work. The leadership is not released before that has ended. */
  async work<R>(fn: (lead: Lead<T, D>) => R | PromiseLike<R>, isService = false): Promise<R> {
    this.#working = true;
    this.#holding.phase = isService ? 'services' : 'work';
    return this.#holding.during(Promise.resolve(fn(this)));
  }

  /** Leaves it to the session to wait for the work when the store closes. */
  abandon(): void {
    this.#holding.phase = undefined;
  }

  /** After the work has ended, passes the leadership to the named successor or the next candidate. */
  async end(): Promise<void> {
    this.#working = false;
    if (this.#successor !== undefined && this.held) {
      const call = new Call({ timeoutMs: this.remainingMs() + 1 }, this.#parts.sessions.clock);
      await this.#transfer(this.#successor, call).catch(() => undefined);
    }
    await this.close();
  }

  /** Asks the work to stop. */
  stop(reason: unknown): void {
    this.#holding.stopWork(reason);
  }
}
