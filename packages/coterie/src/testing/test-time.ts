import type { KvClock } from '@coterie/kv';
import { ProcessTime, VirtualTime } from '@coterie/raft/testing';
import { SystemClock } from '@coterie/system';
import { nextTurn } from './system-turn.js';

/** The shortest skip, and how long all timers run before an `advance` ends: two heartbeats. */
const awakeMs = 200;
/** All timers run for this long after a fault, which is enough for an election. */
const settleMs = 5_000;
/** When an `advance` or a call has waited for this many tasks, each takes 1 ms, so that no loop can stop time. */
const instantTasksMax = 10_000;
/** How long `advance` waits for a cron run, in real time. */
const runWaitMs = 1_000;

/** As with the timers of Node.js, no delay is shorter than 1 ms. */
const wholeMs = (ms: number): number => Math.max(1, Math.ceil(ms));

/** What {@link TestTime} needs to know of the cluster. */
export interface TimedCluster {
  /** Whether a pending call needs time to pass. With `byTask`, only calls that had started by that task count. */
  waits(byTask?: number): boolean;
  /** How long the members can do without their timers: until the next expiry, and not at all without a leader. */
  idleMs(): Promise<number>;
  /** Keeps the handles of renewed leases valid during a skip. */
  assumeRenewed(): void;
  /** Renews those leases in the store, which accepts that after their deadline. Never rejects. */
  renew(): Promise<unknown>;
}

/**
 * Virtual time that runs due tasks by itself, and moves only for `advance` or a call that waits.
 *
 * A day has 864,000 heartbeats and 26,000 renewals of a session. So while the cluster is idle, `advance` skips: it
 * holds back the timers of the engines and the lease renewals, and runs only those of the recipes.
 */
export class TestTime {
  /** The wall-clock time at monotonic time 0. */
  epochMs = 0;
  /** When the last fault was injected or repaired. */
  faultMs = -Infinity;
  /** How many tasks have run. */
  tasks = 0;
  readonly #time = new VirtualTime();
  readonly #real = new SystemClock();
  readonly recipeClock = this.#recipeClock();
  readonly #cluster: TimedCluster;
  readonly #advances: { readonly untilMs: number; readonly resolve: () => void }[] = [];
  /** The cron runs that `advance` waits for, each with the timers of the calls that have started since. */
  readonly #runs = new Set<Set<unknown>>();
  /** When a timer is due whose real duration has passed. */
  #passMs = 0;
  /** When the last slowed task is due. */
  #slowedMs = 0;
  #nextSkipMs = 0;
  /** Set during a skip. */
  #skipUntilMs: number | undefined;
  /** The timers and faults that wait for the end of a skip, and for the renewals after it. */
  #held: (() => void)[] | undefined;
  #instantTasks = 0;
  #running = false;
  #inTask = false;

  constructor(cluster: TimedCluster) {
    this.#cluster = cluster;
  }

  get now(): number {
    return this.#time.now;
  }

  get wallMs(): number {
    return this.epochMs + Math.floor(this.now);
  }

  /** Whether the current code may have been started by a timer rather than by the test. */
  get inBackground(): boolean {
    return this.#inTask || this.#advances.length > 0;
  }

  /** Whether time must move although a loop of calls may always have a task due. */
  get slowed(): boolean {
    if (this.#held !== undefined) return false;
    if (this.#advances.length > 0) return this.#instantTasks > instantTasksMax;
    return this.now < this.#passMs || this.#cluster.waits(this.tasks - instantTasksMax);
  }

  readonly schedule = (ms: number, task: () => void): void => {
    const slowed = ms < 1 && this.slowed;
    if (slowed) this.#slowedMs = this.now + 1;
    this.#time.schedule(slowed ? 1 : ms, () => {
      this.tasks++;
      if (this.#skipUntilMs !== undefined) this.#cluster.assumeRenewed();
      task();
    });
    void this.run();
  };

  /** Creates a clock whose timers are held back by skips, and end with their process. */
  engineClock(crashed: () => boolean): KvClock {
    return this.#clock(crashed, (task) => this.#whenAwake(task));
  }

  #clock(crashed: () => boolean, run: (task: () => void) => void): KvClock {
    const schedule = (ms: number, task: () => void): void => this.schedule(wholeMs(ms), () => run(task));
    const { clock } = new ProcessTime({ now: 0, schedule }, crashed);
    return { ...clock, now: () => this.now, wallNow: () => this.wallMs };
  }

  /** A timer that a call waits for also fires after its real duration, so that the call ends without `advance`. */
  #recipeClock(): KvClock & { waitFor(work: Promise<void>): void } {
    const clock = this.#clock(
      () => false,
      (task) => task(),
    );
    const reals = new WeakMap<object, unknown>();
    const setInterval = (fn: () => void, ms: number): unknown => {
      const sinceMs = this.now;
      const timer = clock.setInterval(fn, ms) as object;
      const pass = (): void => {
        const dueMs = this.now + wholeMs(ms) - ((this.now - sinceMs) % wholeMs(ms));
        if (this.#advances.length === 0) this.#passMs = Math.max(this.#passMs, dueMs);
        void this.run();
      };
      reals.set(timer, this.#real.setInterval(pass, ms));
      for (const timers of this.#runs) timers.add(timer);
      return timer;
    };
    const clearInterval = (timer: unknown): void => {
      if (timer === undefined) return;
      this.#real.clearInterval(reals.get(timer as object));
      clock.clearInterval(timer);
      for (const timers of this.#runs) timers.delete(timer);
    };
    const forCalls = { ...clock, setInterval, clearInterval };
    return { ...clock, clearInterval, forCalls, waitFor: (work) => this.#waitFor(work) };
  }

  /** Otherwise hours would pass during a handler's real I/O, and the next runs would be skipped as overlapping. */
  #waitFor(work: Promise<void>): void {
    const timers = new Set<unknown>();
    const end = (): void => {
      this.#real.clearInterval(limit);
      if (this.#runs.delete(timers)) void this.run();
    };
    const limit = this.#real.setInterval(end, runWaitMs);
    this.#runs.add(timers);
    work.then(end, end);
  }

  /** Resolves when `ms` have passed after any earlier `advance`, and nothing is due. */
  advance(ms: number): Promise<void> {
    const untilMs = (this.#advances.at(-1)?.untilMs ?? this.now) + ms;
    return new Promise((resolve) => {
      this.#advances.push({ untilMs, resolve });
      void this.run();
    });
  }

  /** Injects or repairs a fault. During a skip, the leases are renewed first. */
  fault(change: () => void): Promise<void> {
    this.wake();
    return new Promise((resolve) =>
      this.#whenAwake(() => {
        this.faultMs = this.now;
        change();
        resolve();
        void this.run();
      }),
    );
  }

  /** Ends a skip. */
  wake(): void {
    if (this.#skipUntilMs === undefined) return;
    this.#cluster.assumeRenewed();
    this.#skipUntilMs = undefined;
    void this.#cluster.renew().then(() => this.#release());
  }

  /** Lets the process exit while a call still waits. */
  close(): void {
    this.#real.unref();
  }

  #whenAwake(task: () => void): void {
    if (this.#held === undefined) task();
    else this.#held.push(task);
  }

  #release(): void {
    if (this.#skipUntilMs !== undefined) return;
    for (const task of this.#held ?? []) this.schedule(0, task);
    this.#held = undefined;
  }

  /** Runs one task per event-loop iteration, so that promises settle between tasks and the test's own I/O continues. */
  async run(): Promise<void> {
    if (this.#running) return;
    this.#running = true;
    try {
      do await nextTurn();
      while (this.#step(this.now) || (await this.#moveOn()));
    } finally {
      this.#running = false;
    }
  }

  #step(untilMs: number): boolean {
    this.#inTask = true;
    try {
      const ran = this.#time.step(untilMs);
      if (ran && untilMs === this.now && this.#advances.length > 0 && ++this.#instantTasks === instantTasksMax)
        this.wake();
      return ran;
    } finally {
      this.#inTask = false;
    }
  }

  /** Continues when no task is due. @returns false if time stands still */
  async #moveOn(): Promise<boolean> {
    const [next] = this.#advances;
    const waits = this.#cluster.waits();
    if (!this.slowed || !waits) this.#instantTasks = 0;
    if (next !== undefined && !waits && [...this.#runs].some((timers) => timers.size === 0)) return false;
    if (this.#skipUntilMs !== undefined) {
      if (waits || !this.#step(this.#skipUntilMs)) this.wake();
    } else if (this.#held !== undefined) this.#release();
    else if (next === undefined)
      return (waits || this.now < Math.max(this.#passMs, this.#slowedMs)) && this.#step(Infinity);
    else if (next.untilMs <= this.now) {
      this.#advances.shift();
      this.#instantTasks = 0;
      next.resolve();
    } else if (waits || !(await this.#skip(next.untilMs))) this.#step(next.untilMs);
    return true;
  }

  /** Starts a skip, if the cluster is idle. */
  async #skip(targetMs: number): Promise<boolean> {
    const mostMs = targetMs - awakeMs - this.now;
    if (mostMs < awakeMs || this.now < Math.max(this.#nextSkipMs, this.faultMs + settleMs)) return false;
    const ms = Math.min(mostMs, await this.#cluster.idleMs());
    this.#nextSkipMs = this.now + awakeMs;
    if (ms < awakeMs) return false;
    this.#skipUntilMs = this.now + ms;
    this.#held = [];
    return true;
  }
}
