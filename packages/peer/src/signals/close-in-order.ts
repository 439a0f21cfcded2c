import { isPlainObject, type Logger } from '@coterie/kv';
import { closeThing, wholeOf, type Closing } from './close-thing.js';
import type { KeepAliveDrain } from './keep-alive-drain.js';
import { serverOf, SocketTracker } from './socket-tracker.js';

/** The polling interval for a closing server. */
const pollMs = 20;
/** How long servers may wait for their kept-alive connections. By default, PM2 kills after 1.6 s. */
const drainMsMax = 500;
/** Most of a short timeout is needed for closing. */
const drainShareMax = 0.25;

/** What lists read of each other. It is public, because one may come from another copy of this package, or release. */
interface Neighbor {
  readonly turns?: ReadonlyMap<Closing, Promise<void>>;
  readonly drains?: readonly KeepAliveDrain[];
}

interface Item {
  readonly thing: Closing;
  readonly name: string;
  readonly tracker: SocketTracker | undefined;
  /** Whether no request can need it, so that it does not wait for servers to drain. */
  readonly skipsDrain: boolean;
}

/** Closes resources in order, and tracks the sockets of their servers until then. */
export class CloseInOrder implements Neighbor {
  readonly #things: readonly Item[];
  readonly #logger: Logger;
  /** For each resource, a promise that resolves when its turn has come. */
  readonly turns: Map<Closing, Promise<void>> = new Map();
  readonly drains: readonly KeepAliveDrain[];
  readonly #reach = new Map<Closing, () => void>();
  #late = false;
  /** Set when this list first reaches a resource that waits for the drains. */
  #draining: { readonly drains: readonly KeepAliveDrain[]; readonly untilMs: number } | undefined;
  readonly timeoutMs: number;

  constructor(things: readonly Closing[], logger: Logger, timeoutMs: number) {
    this.timeoutMs = timeoutMs;
    this.#logger = logger;
    const servers = things.map(serverOf);
    const firstServer = servers.findIndex((server) => server !== undefined);
    this.#things = things.map((thing, i) => {
      const server = servers[i];
      // Such a hook prepares the shutdown. A store may come first too, but the last requests still need it.
      const isEarlyHook = i < firstServer && isPlainObject(thing) && !('txn' in thing);
      const skipsDrain = isEarlyHook || Symbol.for('coterie.worker') in thing;
      const name = `${i + 1}: ${thing.constructor?.name ?? 'object'}`;
      return { thing: wholeOf(thing), name, tracker: server && new SocketTracker(server), skipsDrain };
    });
    this.drains = this.#things.flatMap(({ tracker }) => tracker?.drain ?? []);
    for (const { thing } of this.#things)
      this.turns.set(thing, new Promise((resolve) => this.#reach.set(thing, resolve)));
  }

  /** For each resource, a promise that resolves when all of `lists` that name it have reached it. */
  static barriers(lists: readonly Neighbor[]): ReadonlyMap<Closing, Promise<unknown>> {
    const all = new Map<Closing, Promise<unknown>>();
    for (const list of lists)
      for (const [thing, turn] of list.turns ?? []) all.set(thing, Promise.all([all.get(thing), turn]));
    return all;
  }

  static drains(lists: readonly Neighbor[]): readonly KeepAliveDrain[] {
    return lists.flatMap((list) => list.drains ?? []);
  }

  /** Stops tracking the servers. */
  stop(): void {
    for (const { tracker } of this.#things) tracker?.stop();
  }

  /** Stops waiting: all remaining resources are closed at once, and their sockets destroyed. */
  hurry(): void {
    this.#late = true;
  }

  /**
   * Starts closing each resource when the previous one has closed. A server counts as closed once it has answered all
   * requests, because its remaining sockets may belong to a peer later in the list. Resolves when all are closed.
   * A resource other than a server also waits for its barrier.
   *
   * @param drains of all lists that close side by side
   */
  async run(
    barriers: ReadonlyMap<Closing, Promise<unknown>>,
    drains: readonly KeepAliveDrain[] = this.drains,
  ): Promise<void> {
    const open = new Set<string>();
    const closing: Promise<void>[] = [];
    const alone: Promise<void>[] = [];
    /** The servers that were closed while they could still get requests. */
    const passed: [Promise<void>, SocketTracker][] = [];
    const drained = async (): Promise<void> => {
      while (this.#isDraining) await nextPoll();
      for (const [done, tracker] of passed.splice(0)) await this.#until(done, tracker);
    };
    for (const { thing, name, tracker, skipsDrain } of this.#things) {
      if (!skipsDrain) this.#startDrains(drains);
      // Only a plain server can stop listening and still answer. The last requests may need anything else, and a
      // framework that is closing would fail them, as Fastify does with 503.
      if (!skipsDrain && serverOf(thing) !== thing && (this.#isDraining || passed.length > 0)) await drained();
      const restore = this.#isDraining ? tracker?.spareIdle() : undefined;
      this.#reach.get(thing)?.();
      const barrier = tracker === undefined ? barriers.get(thing) : undefined;
      const done = this.#close(thing, name, barrier, () => open.add(name)).then(() => void open.delete(name));
      restore?.();
      closing.push(done);
      if (tracker === undefined) alone.push(done);
      else if (restore !== undefined) passed.push([done, tracker]);
      await this.#until(done, tracker);
    }
    if (passed.length > 0) await drained();
    await this.#until(Promise.all(alone));
    for (const { tracker } of this.#things) {
      if (tracker !== undefined) await this.#until(Promise.all(closing), tracker);
      // The sockets' owners have had time to close them.
      tracker?.endSockets();
    }
    if (this.#late && open.size > 0)
      this.#logger.warn({ open: [...open] }, 'closing is taking too long: the remaining sockets were destroyed');
    await Promise.all(closing);
  }

  #startDrains(drains: readonly KeepAliveDrain[]): void {
    if (this.#draining !== undefined) return;
    for (const drain of drains) drain.start();
    const untilMs = performance.now() + Math.min(drainMsMax, this.timeoutMs * drainShareMax);
    this.#draining = { drains: drains.filter((drain) => drain.isWaiting), untilMs };
  }

  get #isDraining(): boolean {
    const { drains = [], untilMs = 0 } = this.#draining ?? {};
    return performance.now() < untilMs && drains.some((drain) => drain.isWaiting);
  }

  async #close(thing: Closing, name: string, barrier: Promise<unknown> | undefined, begin: () => void): Promise<void> {
    try {
      // Also when this list is late: another one may have more time. Each list reaches all its resources in the end.
      if (barrier !== undefined) await barrier;
      begin();
      await closeThing(thing);
    } catch (error) {
      this.#logger.error({ error, thing: name }, 'close failed');
    }
  }

  /** Waits until `done` resolves, the server is idle, or `hurry` is called. */
  async #until(done: Promise<unknown>, tracker?: SocketTracker): Promise<void> {
    await new Promise<void>((resolve) => {
      const poll = (): void => {
        if (!this.#isDraining) tracker?.endIdle();
        if (this.#late || tracker?.quiet === true) settle();
      };
      const timer = setInterval(poll, pollMs);
      const settle = (): void => {
        clearInterval(timer);
        resolve();
      };
      void done.then(settle);
    });
  }
}

const nextPoll = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, pollMs));
