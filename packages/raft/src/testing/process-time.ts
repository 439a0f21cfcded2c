import type { Clock, TurnScheduler } from '../ports/clock.js';

/** The most tasks that may wait for a paused process. Newer ones are dropped, as by a full socket buffer. */
const waitingMax = 100_000;

/**
 * One simulated process's view of time. Its clock can run faster or slower than the simulation's, its wall clock can
 * jump, and the process can be paused.
 *
 * Every event (timers, deferred calls, messages, completions) enters the process through {@link run}. A paused process
 * therefore does nothing and handles its events late, as after a blocked event loop or SIGSTOP.
 */
export class ProcessTime {
  readonly clock: Clock;
  readonly turns: TurnScheduler;
  readonly #world;
  readonly #dead: () => boolean;
  #rate = 1;
  #localBase: number;
  #worldBase: number;
  #wallOffset = 0;
  #paused: 'leap' | 'stand' | undefined;
  #waiting: (() => void)[] = [];
  #timers = 0;

  /** @param dead once it returns true, nothing more runs in this process */
  constructor(world: { readonly now: number; schedule(delayMs: number, run: () => void): void }, dead: () => boolean) {
    this.#world = world;
    this.#dead = dead;
    this.#localBase = this.#worldBase = world.now;
    this.clock = {
      now: () => this.now,
      setInterval: (fn, ms) => {
        const timer = { cleared: false };
        this.#timers++;
        const fire = (): void => {
          if (timer.cleared) return;
          this.#world.schedule(ms / this.#rate, late);
          fn();
        };
        const late = (): void => {
          if (!timer.cleared) this.run(fire);
        };
        this.#world.schedule(ms / this.#rate, late);
        return timer;
      },
      clearInterval: (handle) => {
        const timer = handle as { cleared: boolean };
        if (!timer.cleared) this.#timers--;
        timer.cleared = true;
      },
    };
    this.turns = { defer: (fn) => this.#world.schedule(0, () => this.run(fn)) };
  }

  /** This process's monotonic time, in ms. */
  get now(): number {
    if (this.#paused === 'stand') return this.#localBase;
    return this.#localBase + (this.#world.now - this.#worldBase) * this.#rate;
  }

  /** The number of active intervals. */
  get timers(): number {
    return this.#timers;
  }

  /** The offset of this process's wall clock from the true time, in ms. */
  get wallOffsetMs(): number {
    return this.#wallOffset;
  }

  get paused(): boolean {
    return this.#paused !== undefined;
  }

  /** Makes this clock run at `rate` times the simulation's speed. Pending timers keep their due time. */
  setRate(rate: number): void {
    this.#rebase();
    this.#rate = rate;
  }

  jumpWall(ms: number): void {
    this.#wallOffset += ms;
  }

  /**
   * Pauses the process until `resume`.
   *
   * @param monotonic whether the monotonic clock jumps over the pause (`'leap'`, a stopped process) or pauses too
   *   (`'stand'`, a suspended machine)
   */
  pause(monotonic: 'leap' | 'stand'): void {
    if (this.#paused !== undefined) return;
    this.#rebase();
    this.#paused = monotonic;
  }

  /** Resumes the process, and handles the events that arrived during the pause in order. */
  resume(): void {
    if (this.#paused === undefined) return;
    if (this.#paused === 'stand') this.#worldBase = this.#world.now;
    this.#paused = undefined;
    const late = this.#waiting;
    this.#waiting = [];
    for (const fn of late) this.#world.schedule(0, () => this.run(fn));
  }

  /** Runs `fn` in the process: immediately, on resume if it is paused, or never if it is dead. */
  run(fn: () => void): void {
    if (this.#dead()) return;
    if (this.#paused === undefined) fn();
    else if (this.#waiting.length < waitingMax) this.#waiting.push(fn);
  }

  #rebase(): void {
    this.#localBase = this.now;
    this.#worldBase = this.#world.now;
  }
}
