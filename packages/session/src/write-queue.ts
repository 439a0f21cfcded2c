import { CoterieError } from '@coterie/errors';
import type { Clock, TurnScheduler } from '@coterie/raft';
import {
  type MvccLimits,
  type Operation,
  resolveLimits,
  type WriteRequest,
  type WriteResult,
} from '@coterie/kv/commands';
import { type CallControl, onceAborted } from '@coterie/kv';
import { refuseLater } from './refuse-later.js';
import { abortError, closedError, timeoutError, withOutcome } from './write-errors.js';

/** What a line leads to. */
export interface WriteQueueOptions {
  readonly clock: Clock;
  readonly turns: TurnScheduler;
  readonly limits?: Partial<MvccLimits>;
  /** How long a write that sets no time may wait, in ms; default 10,000. */
  readonly requestTimeoutMs?: number;
  /**
   * Whether a write that sets no time goes on waiting while the line moves, and gives up only when it has stood still
   * for `requestTimeoutMs`: how long an import takes is for the disk to say where nobody else has. Default false.
   */
  readonly patient?: boolean | undefined;
  /**
   * Why a write cannot be taken now, if it cannot. ERR_OVERLOADED passes, so the write waits for the end of it;
   * anything else is its answer.
   */
  readonly whyRefuse: (request: WriteRequest) => CoterieError | undefined;
  /** Takes a write that nothing speaks against. */
  readonly take: (request: WriteRequest, control: CallControl) => Promise<WriteResult>;
  /** Whether a leader is known: what waited in vain ends with ERR_NO_LEADER without one. Left out: always. */
  readonly leaderKnown?: () => boolean;
}

/** How exact deadlines are, in ms, and how often it is looked for room that no write of the line has made. */
const lookMs = 10;
/** Less than the promised 5 ms: the write under way is still to be finished. */
const stretchMs = 4;
/** Writes between two looks at the clock. */
const stride = 32;
/** What an operation takes besides its keys and values, about. */
const operationBytes = 64;

interface Waiting {
  readonly request: WriteRequest;
  readonly bytes: number;
  readonly sinceMs: number;
  /** 0: no limit. */
  readonly limitMs: number;
  /** Its time begins anew whenever the line moves. */
  readonly patient: boolean;
  readonly signal: AbortSignal | undefined;
  readonly resolve: (result: Promise<WriteResult>) => void;
  readonly reject: (error: CoterieError) => void;
  unlisten: (() => void) | undefined;
}

/**
 * Where the writes of one process wait for room, in the order of their calls: whoever brings more than the disk takes
 * is slowed down, not refused.
 *
 * Once one waits, all that come after it do, so that the order stays. Only renewals of leases go first: they are in no
 * order with other writes, and a lease must not end because its holder has much to write.
 */
export class WriteQueue {
  readonly #options: WriteQueueOptions;
  readonly #limits: MvccLimits;
  readonly #renewals = new Set<Waiting>();
  readonly #writes = new Set<Waiting>();
  #bytes = 0;
  #why: CoterieError | undefined;
  #movedMs = -Infinity;
  /** No deadline passes before this. */
  #nextDeadline = Infinity;
  #timer: unknown;
  #scheduled = false;
  #closed: CoterieError | undefined;
  #emptied: (() => void) | undefined;

  constructor(options: WriteQueueOptions) {
    this.#options = options;
    this.#limits = resolveLimits(options.limits);
  }

  /** Writes that wait. */
  get size(): number {
    return this.#renewals.size + this.#writes.size;
  }

  /**
   * Hands a write on, at once or when there is room.
   *
   * @throws CoterieError (as a rejection) ERR_OVERLOADED when there was none in its time, or when too many wait;
   *   ERR_NO_LEADER, ERR_ABORTED, ERR_CLOSED; what `whyRefuse` and `take` say
   */
  write(request: WriteRequest, control: CallControl = {}): Promise<WriteResult> {
    const { turns, whyRefuse, take } = this.#options;
    if (this.#closed !== undefined) return Promise.reject(withOutcome(this.#closed, 'not-applied'));
    if (this.size === 0) {
      const refusal = whyRefuse(request);
      if (refusal === undefined) return take(request, control);
      if (refusal.code !== 'ERR_OVERLOADED') return refuseLater(turns, refusal);
      this.#why = refusal;
    }
    const { signal } = control;
    if (signal?.aborted === true) return Promise.reject(abortError(signal, 'not-applied'));
    const full = this.#whyFull();
    return full === undefined ? this.#wait(request, control) : refuseLater(turns, full);
  }

  /** Resolves when nothing waits any more. */
  async drain(): Promise<void> {
    while (this.size > 0) await new Promise<void>((resolve) => (this.#emptied = resolve));
  }

  /** Ends what waits, and refuses what comes. Idempotent. @param reason default ERR_CLOSED */
  close(reason: CoterieError = closedError()): void {
    if (this.#closed !== undefined) return;
    this.#closed = reason;
    this.#endClosed();
  }

  /** Very many may wait: what is left of them ends in later turns. */
  #endClosed(): void {
    const spent = this.#stretch();
    for (const line of [this.#renewals, this.#writes]) {
      for (const waiting of line) {
        if (spent()) {
          this.#options.turns.defer(() => this.#endClosed());
          return;
        }
        this.#end(waiting, withOutcome(this.#closed!, 'not-applied'));
      }
    }
  }

  /** @returns what is asked before each write, and says when the event loop is to be given back */
  #stretch(): () => boolean {
    const { clock } = this.#options;
    const until = clock.now() + stretchMs;
    let steps = 0;
    return () => ++steps % stride === 0 && clock.now() >= until;
  }

  #whyFull(): CoterieError | undefined {
    const { waitingWrites, waitingBytes } = this.#limits;
    if (this.size < waitingWrites && this.#bytes < waitingBytes) return undefined;
    const limit = this.size < waitingWrites ? 'waitingBytes' : 'waitingWrites';
    return new CoterieError('ERR_OVERLOADED', {
      message: `${this.size} writes with ${this.#bytes} bytes are already waiting for capacity (limit ${limit})`,
      outcome: 'not-applied',
    });
  }

  #wait(request: WriteRequest, { signal, timeoutMs }: CallControl): Promise<WriteResult> {
    const { clock, requestTimeoutMs = 10_000 } = this.#options;
    const limitMs = timeoutMs ?? requestTimeoutMs;
    const patient = timeoutMs === undefined && this.#options.patient === true;
    return new Promise((resolve, reject) => {
      const bytes = bytesOf(request);
      const sinceMs = clock.now();
      const times = { sinceMs, limitMs, patient };
      const waiting: Waiting = { request, bytes, ...times, signal, resolve, reject, unlisten: undefined };
      if (signal !== undefined)
        waiting.unlisten = onceAborted(signal, () => this.#end(waiting, abortError(signal, 'not-applied')));
      (request.kind === 'renewLeases' ? this.#renewals : this.#writes).add(waiting);
      this.#bytes += bytes;
      this.#nextDeadline = Math.min(this.#nextDeadline, this.#deadlineOf(waiting));
      this.#timer ??= clock.setInterval(() => this.#look(), lookMs);
    });
  }

  #deadlineOf({ sinceMs, limitMs, patient }: Waiting): number {
    if (limitMs === 0) return Infinity;
    return limitMs + (patient ? Math.max(sinceMs, this.#movedMs) : sinceMs);
  }

  #end(waiting: Waiting, error: CoterieError): void {
    if (this.#leave(waiting)) waiting.reject(error);
  }

  /** @returns whether it still waited */
  #leave(waiting: Waiting): boolean {
    if (!this.#writes.delete(waiting) && !this.#renewals.delete(waiting)) return false;
    this.#bytes -= waiting.bytes;
    waiting.unlisten?.();
    if (this.size > 0) return true;
    this.#options.clock.clearInterval(this.#timer);
    this.#timer = undefined;
    this.#nextDeadline = Infinity;
    this.#emptied?.();
    return true;
  }

  #look(): void {
    this.#admit();
    const now = this.#options.clock.now();
    if (now < this.#nextDeadline || this.#closed !== undefined) return;
    const spent = this.#stretch();
    let next = Infinity;
    for (const line of [this.#renewals, this.#writes]) {
      for (const waiting of line) {
        const deadline = this.#deadlineOf(waiting);
        if (deadline > now) {
          next = Math.min(next, deadline);
          continue;
        }
        // The next look ends the rest: the deadline that brought us here stands.
        if (spent()) return;
        this.#end(waiting, this.#late());
      }
    }
    this.#nextDeadline = next;
  }

  #late(): CoterieError {
    if (this.#options.leaderKnown?.() === false) return timeoutError('not-applied', 'noLeader');
    const why = this.#why?.message ?? 'earlier writes used all of it';
    return new CoterieError('ERR_OVERLOADED', {
      message: `the write timed out while waiting for capacity: ${why}`,
      outcome: 'not-applied',
    });
  }

  /** What was taken has made room, as it seems: a turn later, since very many may end in this one. */
  readonly #onSettled = (): void => {
    if (this.#scheduled || this.size === 0) return;
    this.#scheduled = true;
    this.#options.turns.defer(() => {
      this.#scheduled = false;
      this.#admit();
    });
  };

  /** Hands on what there is room for, and gives the event loop back when that takes long. */
  #admit(): void {
    if (this.#closed !== undefined) return;
    const { clock, whyRefuse, take } = this.#options;
    const now = clock.now();
    const spent = this.#stretch();
    for (const line of [this.#renewals, this.#writes]) {
      for (const waiting of line) {
        if (spent()) {
          this.#onSettled();
          return;
        }
        const { request, signal, limitMs, patient } = waiting;
        const refusal = whyRefuse(request);
        if (refusal?.code === 'ERR_OVERLOADED') {
          this.#why = refusal;
          return;
        }
        this.#leave(waiting);
        if (refusal !== undefined) {
          waiting.reject(refusal);
          continue;
        }
        this.#movedMs = now;
        const left = limitMs === 0 ? 0 : Math.max(1, waiting.sinceMs + limitMs - now);
        // Who was patient here is so there: it has set no time.
        const result = take(request, patient ? { signal } : { signal, timeoutMs: left });
        waiting.resolve(result);
        result.then(this.#onSettled, this.#onSettled);
      }
    }
  }
}

/** What a request holds in memory, about. */
function bytesOf(request: WriteRequest | Operation): number {
  if (request.kind === 'put') return operationBytes + request.key.length + request.value.length;
  if (request.kind !== 'txn') return operationBytes;
  let bytes = operationBytes;
  for (const { operand } of request.compare) bytes += typeof operand === 'number' ? 8 : operand.length;
  for (const branch of [request.success, request.failure]) for (const each of branch) bytes += bytesOf(each);
  return bytes;
}
