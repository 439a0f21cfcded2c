import { setImmediate } from 'node:timers/promises';
import type { KvEngine } from '@coterie/kv';
import { ChannelFeeds, ChannelHub } from '@coterie/kv/parts';
import { ModelEngine } from '@coterie/kv/testing';
import { VirtualTime } from '@coterie/raft/testing';
import { sortedKeys } from '@coterie/store';
import { App, ttlMs, virtualClock } from './app.js';
import type { Condition, Fate } from './faulty-engine.js';

export const faults = [
  ...(['refused', 'unknown', 'late', 'ERR_NO_SPACE', 'ERR_PERMISSION', 'compacted watch', 'lost lease'] as const),
  ...(['outage', 'recipe close', 'store close', 'recipe close in an outage', 'store close in an outage'] as const),
  ...(['clock ahead', 'clock behind'] as const),
];
export type Fault = (typeof faults)[number];

/**
 * Uses a recipe in process `a`, which gets the fault, and in `b`. It returns a check, which runs once the fault has
 * ended. Throw, or call `run.check`, where the invariant breaks.
 */
export type Scenario = (run: Run) => Promise<() => unknown>;

/** Scenarios by title. A title begins with the exports that it covers. */
export type Scenarios = Readonly<Record<string, Scenario>>;

/** How far a fault sets the system clock of `a`, until it is corrected. */
export const clockStepMs = 30 * 86_400_000;
const convergeMs = 15_000;
const runMsMax = 120_000;

/** The model engine has no channels, so it gets a real hub. */
function channelCalls(
  hub: ChannelHub,
  time: VirtualTime,
): Pick<KvEngine, 'channelFeed' | 'channelSend' | 'subscribers'> {
  const feeds = new ChannelFeeds(async () => hub, virtualClock(time));
  return {
    channelFeed: () => feeds.open(),
    channelSend: (piece) => feeds.send(piece),
    subscribers: async (request) => hub.subscribers(request),
  };
}

/** One run of a scenario in virtual time, with one fault at one of `a`'s store calls. */
export class Run {
  readonly problems: string[] = [];
  /** The calls at which a fault can begin: those of the scenario, and those of closing. */
  readonly calls: string[] = [];
  readonly time = new VirtualTime();
  readonly #hub = new ChannelHub(
    { clock: { now: () => this.time.now }, turns: { defer: (fn) => this.time.schedule(0, fn) } },
    sortedKeys(),
    () => 0,
  );
  readonly #store = Object.assign(
    new ModelEngine({ clock: virtualClock(this.time, new Set(), 250) }),
    channelCalls(this.#hub, this.time),
  );
  readonly #fail = (problem: unknown) => void this.problems.push(String(problem));
  readonly a = new App('a', this.#store, this.time, this.#fail);
  readonly b = new App('b', this.#store, this.time, this.#fail);
  #faulting: Promise<unknown> | undefined;
  #isCounting = true;
  #bytes = 0;

  constructor(
    readonly fault?: Fault,
    at = 0,
  ) {
    this.a.connection.onCall = (what) =>
      this.#isCounting && this.calls.push(what) === at + 1 ? this.#inject() : undefined;
  }

  /** Whether the fault can cost `a` its leases. For the others, that is a crash. */
  get mayLoseLease(): boolean {
    return /outage|lost lease/.test(this.fault ?? '');
  }

  get hasClockStep(): boolean {
    return this.fault?.startsWith('clock') === true;
  }

  /** The processes that have not begun to close. */
  get open(): App[] {
    return [this.a, this.b].filter(({ isClosing }) => !isClosing);
  }

  readonly randomBytes = (length: number) =>
    Uint8Array.from({ length }, () => (this.#bytes = (this.#bytes + 77) % 251));

  both<T>(work: (app: App) => T | Promise<T>): Promise<T[]> {
    return Promise.all([this.a, this.b].map(async (app) => work(app)));
  }

  check(condition: boolean, invariant: string): void {
    if (!condition) this.#fail(`broken: ${invariant}`);
  }

  /** Work of the application, which obeys its signal only after a moment. */
  async sleep(ms: number, signal?: AbortSignal): Promise<void> {
    const stepMs = signal === undefined ? ms : 50;
    for (let left = ms; left > 0; left -= stepMs) {
      await new Promise<void>((resolve) => this.time.schedule(stepMs, resolve));
      signal?.throwIfAborted();
    }
  }

  async eventually(what: string, condition: () => unknown): Promise<void> {
    for (const untilMs = this.time.now + convergeMs; !(await condition());) {
      if (this.time.now > untilMs) throw new Error(`never: ${what}`);
      await this.sleep(200);
    }
  }

  async play(scenario: Scenario): Promise<this> {
    let isOver = false;
    const unhandled = (error: unknown) => this.#fail(`unhandled rejection: ${String(error)}`);
    process.on('unhandledRejection', unhandled);
    void this.#play(scenario)
      .catch(this.#fail)
      .then(() => (isOver = true));
    do await setImmediate();
    while (!isOver && this.time.step(runMsMax));
    if (!isOver) this.#fail('the scenario hangs');
    process.off('unhandledRejection', unhandled);
    return this;
  }

  async #play(scenario: Scenario): Promise<void> {
    const check = await scenario(this);
    this.#isCounting = false;
    await this.#faulting;
    await check();
    this.#isCounting = true;
    // A closed store must have ended its recipes by itself.
    const isStoreClosed = this.a.isClosing && !this.a.signal.aborted;
    await this.both((app) => (app === this.a && isStoreClosed ? undefined : app.closeRecipes()));
    this.#isCounting = false;
    await this.#faulting;
    this.#checkReports();
    await this.eventually('', () => this.#leaks.length === 0).catch(() => this.#fail(this.#leaks.join(', ')));
    await this.both((app) => app.closeStore(true));
  }

  /** A key with a TTL has a lease too, but a longer one than a session. */
  get #leaks(): string[] {
    const hasLease = this.#store.state.leases.all.some((lease) => lease.ttlMs === ttlMs);
    const channels = this.#hub.subscribers({ name: '', prefix: true, limit: Infinity });
    const subscriptions = channels.map(({ name }) => `a subscription to ${name} is left`);
    return [...this.a.leaks, ...this.b.leaks, ...(hasLease ? ['a lease is left'] : []), ...subscriptions];
  }

  #checkReports(): void {
    const { logged, errors, connection } = this.a;
    const reports = logged.filter((line) => line.includes('injected'));
    this.check(connection.refusals < 4 || reports.length + errors.length > 0, 'a lasting error is reported');
    // Each call that has failed may have had a loop of its own.
    const repeated = reports.find((line) => reports.filter((each) => each === line).length > 3 + errors.length);
    this.check(repeated === undefined, `an error is not reported at each retry: ${repeated?.slice(0, 60)}`);
    if (this.fault === undefined)
      this.check(errors.length === 0, `no call fails without a fault: ${errors[0]?.message}`);
  }

  #inject(): Fate | undefined {
    const { a, fault } = this;
    if (fault === undefined || fault === 'refused' || fault === 'unknown' || fault === 'late') return fault;
    const during = async (condition: Condition, ms: number, then?: () => Promise<void>) => {
      a.connection.condition = condition;
      await this.sleep(ms);
      await then?.();
      a.connection.heal();
    };
    const stepClock = async (ms: number) => {
      a.clockOffsetMs += ms;
      await this.sleep(ttlMs);
      a.clockOffsetMs -= ms;
    };
    this.#faulting = {
      'clock ahead': () => stepClock(clockStepMs),
      'clock behind': () => stepClock(-clockStepMs),
      ERR_NO_SPACE: () => during('ERR_NO_SPACE', ttlMs),
      ERR_PERMISSION: () => during('ERR_PERMISSION', ttlMs),
      'compacted watch': () => during('stalled watches', 300),
      'lost lease': () => during('no renewals', 1.5 * ttlMs),
      outage: () => during('outage', 3 * ttlMs),
      // While the call is on its way.
      'recipe close': () => this.sleep(1).then(() => a.closeRecipes()),
      'store close': () => this.sleep(1).then(() => a.closeStore(true)),
      // Alternately before and after the loss of the lease.
      'recipe close in an outage': () => during('outage', 1 + (this.calls.length % 2) * ttlMs, () => a.closeRecipes()),
      'store close in an outage': () =>
        during('outage', 1 + (this.calls.length % 2) * ttlMs, () => a.closeStore(false)),
    }[fault]();
    return undefined;
  }
}
