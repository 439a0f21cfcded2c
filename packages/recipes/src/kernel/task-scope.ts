import { onceAborted, type AnyKv, type ClosePhase } from '@coterie/kv';
import type { RecipeClock } from './system-clock.js';
import { clockOf, placeIn } from './unfenced.js';
import { within } from './waiting.js';

/** What a closing store gives work before it interrupts it, unless its deadline leaves less. */
const graceMsMax = 1_000;

/** Whether the store has begun to close. Work that fails then is handed back, because closing may be the cause. */
export const isClosing = (kv: AnyKv): boolean => placeIn(kv).closing?.aborted === true;

/** How long work may go on in a closing store. Handing it back must fit in the deadline too. */
export const graceMsOf = (kv: AnyKv): number =>
  Math.min(graceMsMax, (placeIn(kv).lifecycle?.timeoutMs ?? Infinity) / 2);

/** The share of a closing store's deadline that a call may spend waiting for a singleton's leader. */
const leaderWaitShare = 0.4;

/** It grows with the deadline, because a leader may be slow to start or to take over. */
export const leaderWaitMsOf = (kv: AnyKv): number =>
  Math.max(graceMsOf(kv), (placeIn(kv).lifecycle?.timeoutMs ?? 0) * leaderWaitShare);

/** Waits for the store's answer, unless the store is closing or begins to. `answer` must not reject. */
export function unlessClosing(kv: AnyKv, answer: Promise<unknown>): Promise<void> {
  if (isClosing(kv)) return Promise.resolve();
  // Not `within`, which would cost each release of a lock eight more promises.
  return new Promise((resolve) => {
    const { closing } = placeIn(kv);
    const unlisten = closing && onceAborted(closing, resolve);
    const end = (): void => {
      unlisten?.();
      resolve();
    };
    answer.then(end, end);
  });
}

/** The share of the grace for which a closing store's hooks wait for a write. They lose it in an outage. */
const answerWaitShare = 0.35;
/** The wait is split, so that a busy event loop has as many iterations to receive the answer, within the grace. */
const answerWaitSteps = 10;

/** For each closing store, aborts when an answer is overdue. */
const overdueAnswers = new WeakMap<object, AbortController>();

/**
 * In a closing store, waits long enough for a healthy cluster's answer, because the next hook may end the process. The
 * first wait that expires ends all others, also later ones. So an outage costs the hooks this time only once.
 */
export async function briefly(kv: AnyKv, clock: RecipeClock, answer: Promise<unknown>): Promise<void> {
  const { store } = placeIn(kv);
  const overdue = overdueAnswers.get(store) ?? new AbortController();
  if (!isClosing(kv)) return;
  overdueAnswers.set(store, overdue);
  const limits = { signal: overdue.signal, timeoutMs: (graceMsOf(kv) * answerWaitShare) / answerWaitSteps };
  const answered = Promise.allSettled([answer]);
  const untilMs = clock.now() + graceMsOf(kv);
  for (let step = 0; step < answerWaitSteps && clock.now() < untilMs && !overdue.signal.aborted; step++)
    if (await within(answered, limits, clock).catch(() => false)) return;
  overdue.abort();
}

/** For each closing store, the end of the grace that its running jobs have. */
const graces = new WeakMap<object, Promise<unknown>>();

/** Keeps the locks and services of a closing store working until the promise resolves, which is within the grace. */
export function holdGrace(kv: AnyKv, until: Promise<unknown>): void {
  const { store } = placeIn(kv);
  graces.set(store, Promise.all([graces.get(store), until]));
}

/** Stops something that running jobs may use. */
export const afterGrace = (kv: AnyKv, stop: () => unknown): unknown =>
  graces.get(placeIn(kv).store)?.then(stop) ?? stop();

/** Stops a service once the work that may call it has ended. That may be waiting for it, so the wait has a limit. */
export function afterWork(kv: AnyKv, clock: RecipeClock, stop: () => unknown): Promise<unknown> {
  const { store, lifecycle } = placeIn(kv);
  const ended = Promise.all([lifecycle?.ending?.work, graces.get(store)]);
  return within(ended, { timeoutMs: graceMsOf(kv) }, clock).then(stop, stop);
}

/** The lifetime of a recipe or of its task. It ends with `close()`, or in its phase of the store's closing. */
export class TaskScope {
  readonly #abort = new AbortController();
  readonly #finish: () => unknown;
  #unregister: (() => void) | undefined;
  #closed: Promise<void> | undefined;

  /** @param finish runs once, directly after the signal has aborted. A closing store waits for it. */
  constructor(finish: () => unknown = () => undefined) {
    this.#finish = finish;
  }

  /** Aborts when closing begins. */
  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  get closed(): boolean {
    return this.#closed !== undefined;
  }

  /**
   * Makes the store close this scope, and retain it until then. Only the first call counts.
   *
   * @param stopTaking called as soon as the store begins to close, unless it already has
   * @param userCode is needed if `finish` waits for the store. It resolves when the application's code has ended. Older
   *   hooks wait for that, but only briefly for `finish`, which may find no quorum. The last phase waits for the rest.
   * @throws CoterieError ERR_CLOSED
   */
  closeWith(kv: AnyKv, phase: ClosePhase, stopTaking?: () => unknown, userCode?: () => unknown): this {
    if (this.#unregister !== undefined || this.closed) return this;
    const { lifecycle, closing } = placeIn(kv);
    const end = async (): Promise<void> => {
      if (userCode === undefined) return this.close();
      lifecycle?.enlist?.('resources', this.close);
      await Promise.race([this.close(), userCode()]);
      const isHookNext = (lifecycle?.ending?.after ?? 0) > 0;
      if (isHookNext) await briefly(kv, clockOf(kv), this.close());
    };
    // An application's own `Kv` has only the public hooks.
    const task = lifecycle?.enlist?.(phase, end) ?? kv.onClose(this.close);
    const unlisten = stopTaking && closing && onceAborted(closing, () => void stopTaking());
    this.#unregister = () => {
      unlisten?.();
      task[Symbol.dispose]();
    };
    return this;
  }

  /** Leaves the store without closing, for a task that has ended by itself. `closeWith` may follow. */
  detach(): void {
    this.#unregister?.();
    this.#unregister = undefined;
  }

  readonly close = (): Promise<void> => {
    if (this.#closed !== undefined) return this.#closed;
    let settle!: (finished: Promise<void>) => void;
    // Assigned first, because a listener of the signal may call `close` again.
    this.#closed = new Promise<void>((resolve) => (settle = resolve)).finally(() => this.detach());
    this.#abort.abort();
    settle(new Promise((resolve) => resolve(this.#finish())).then(() => undefined));
    return this.#closed;
  };
}
