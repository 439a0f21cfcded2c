import type { Logger } from '@coterie/kv';
import { closeThing, wholeOf, type Closing } from './close-thing.js';
import type { KeepAliveDrain } from './keep-alive-drain.js';
import { serverOf, SocketTracker } from './socket-tracker.js';

/** The polling interval for a closing server. */
const pollMs = 20;
/** How long after the signal servers may wait for their kept-alive connections. By default, PM2 kills after 1.6 s. */
export const defaultDrainMs = 500;
/** Most of a short timeout is needed for closing. */
const drainShareMax = 0.25;
/** How long a closing server keeps sending each response that has ended. Later items wait meanwhile. */
export const defaultDownloadMs = 1_000;
/** All downloads are cut off before `hurry` is called, so that a stalled client does not cost the list its order. */
const downloadShare = 0.7;
/** The remedy in warnings of a list that has run out of time. */
export const lateRemedy =
  'End long requests and jobs sooner, or raise timeoutMs of closeOnSignals. ' +
  'Before you stop all members, pause your queues, because jobs need a quorum to complete';

/** What lists read of each other. It is public, because one may come from another copy of this package, or release. */
interface Neighbor {
  readonly turns?: ReadonlyMap<Closing, Promise<void>>;
  readonly drains?: readonly KeepAliveDrain[];
  readonly workDone?: Promise<void>;
  reorder?(shared: Set<Closing>): void;
}

/** A resource of a list. */
interface Item {
  readonly thing: Closing;
  readonly name: string;
  readonly role: 'server' | 'worker' | 'store' | 'other';
  readonly tracker?: SocketTracker;
}

/** Closes resources in order, and tracks the sockets of their servers until then. */
export class CloseInOrder implements Neighbor {
  #things: readonly Item[];
  readonly #logger: Logger;
  /** For each resource, a promise that resolves when its turn has come. */
  readonly turns: Map<Closing, Promise<void>> = new Map();
  readonly drains: readonly KeepAliveDrain[];
  /** Resolves when the list has passed its last server and worker. */
  readonly workDone: Promise<void>;
  #endWork: () => void = () => undefined;
  readonly #reach = new Map<Closing, () => void>();
  readonly #drainMs: number;
  readonly #downloadMs: number;
  #late = false;
  readonly timeoutMs: number;

  constructor(
    things: readonly Closing[],
    logger: Logger,
    timeoutMs: number,
    drainMs: number = defaultDrainMs,
    downloadMs: number = defaultDownloadMs,
  ) {
    this.timeoutMs = timeoutMs;
    this.#drainMs = Math.min(drainMs, timeoutMs * drainShareMax);
    this.#downloadMs = downloadMs;
    this.#logger = logger;
    this.#things = things.map(itemOf);
    this.reorder(new Set());
    this.workDone = new Promise((resolve) => (this.#endWork = resolve));
    this.drains = drainMs === 0 ? [] : this.#things.flatMap(({ tracker }) => tracker?.drain ?? []);
    for (const { thing } of this.#things)
      this.turns.set(thing, new Promise((resolve) => this.#reach.set(thing, resolve)));
  }

  /**
   * Reorders `lists` as if they were one. Otherwise `[kv, db]` and `[db, server]` would deadlock: `kv` waits for
   * `server`, `server` for `db`, and `db` for `kv`.
   */
  static reorder(lists: readonly Neighbor[]): void {
    const shared = new Set<Closing>();
    let size: number;
    do {
      size = shared.size;
      for (const list of lists) list.reorder?.(shared);
    } while (shared.size > size);
  }

  /** For each resource, a promise that resolves when all of `lists` that name it have reached it. */
  static barriers(lists: readonly Neighbor[]): ReadonlyMap<Closing, Promise<unknown>> {
    const all = new Map<Closing, Promise<unknown>>();
    for (const list of lists)
      for (const [thing, turn] of list.turns ?? []) all.set(thing, Promise.all([all.get(thing), turn]));
    return all;
  }

  /** Resolves when all of `lists` have passed their servers and workers. */
  static workDone(lists: readonly Neighbor[]): Promise<unknown> {
    return Promise.all(lists.flatMap((list) => list.workDone ?? []));
  }

  /** Starts to drain the servers of all lists. @returns those that have connections to wait for */
  static startDrains(lists: readonly Neighbor[]): readonly KeepAliveDrain[] {
    const drains = lists.flatMap((list) => list.drains ?? []);
    for (const drain of drains) drain.start();
    return drains.filter((drain) => !drain.isDone);
  }

  /**
   * A store that closed before a server or a worker would release the locks under which those still work, so they move
   * ahead of it. Other items stay behind the store, because its own hooks and jobs may use them, such as a database.
   *
   * @param behind the stores of all lists, and the items that stay behind them. This list adds its own
   */
  reorder(behind: Set<Closing>): void {
    const first = this.#things.findIndex(({ thing, role }) => role === 'store' || behind.has(thing));
    if (first === -1) return;
    const later = this.#things.slice(first);
    const staying = later.filter((item) => !doesWork(item));
    for (const { thing } of staying) behind.add(thing);
    this.#things = [...this.#things.slice(0, first), ...later.filter(doesWork), ...staying];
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
   * @param workDone of the same lists. A store waits for it
   */
  async run(
    barriers: ReadonlyMap<Closing, Promise<unknown>>,
    drains: readonly KeepAliveDrain[] = CloseInOrder.startDrains([this]),
    workDone: Promise<unknown> = this.workDone,
  ): Promise<void> {
    const cutAtMs = performance.now() + this.timeoutMs * downloadShare;
    const timer = setInterval(() => this.#cutDownloads(performance.now() >= cutAtMs), pollMs).unref();
    for (const { tracker } of this.#things) tracker?.spareSending();
    try {
      await this.#closeAll(barriers, drains, workDone);
    } finally {
      clearInterval(timer);
    }
  }

  #cutDownloads(all: boolean): void {
    for (const { name, tracker } of this.#things) {
      const downloads = (all ? tracker?.cutDownloads() : tracker?.limitDownloads(this.#downloadMs)) ?? 0;
      if (downloads === 0) continue;
      const remedy = `To let them finish, raise ${all ? 'timeoutMs' : 'downloadMs'} of closeOnSignals`;
      const fields = { warning: 'FAULT', thing: name, downloads, remedy };
      this.#logger.warn(fields, 'downloads took too long, and were cut off');
    }
  }

  async #closeAll(
    barriers: ReadonlyMap<Closing, Promise<unknown>>,
    drains: readonly KeepAliveDrain[],
    workDone: Promise<unknown>,
  ): Promise<void> {
    const open = new Set<string>();
    const closing: Promise<void>[] = [];
    const alone: Promise<void>[] = [];
    const drainUntilMs = performance.now() + this.#drainMs;
    const isDraining = (): boolean => performance.now() < drainUntilMs && drains.some((drain) => !drain.isDone);
    let followsServer = false;
    const lastWorking = this.#things.findLast(doesWork);
    if (lastWorking === undefined) this.#endWork();
    for (const item of this.#things) {
      const { thing, name, role, tracker } = item;
      if (role === 'store') await this.#until(workDone);
      followsServer ||= tracker !== undefined;
      // Waiting would let it start more jobs. Behind a server, the last requests may need their results.
      const isEarlyWorker = !followsServer && role === 'worker';
      // Only a plain server can stop listening and still answer. The last requests may need anything else, and a
      // framework that is closing would fail them, as Fastify does with 503.
      if (serverOf(thing) !== thing && !isEarlyWorker) while (isDraining()) await nextPoll();
      const restore = isDraining() ? tracker?.spareIdle() : undefined;
      this.#reach.get(thing)?.();
      const barrier = tracker === undefined ? barriers.get(thing) : undefined;
      const done = this.#close(thing, name, barrier, () => open.add(name)).then(() => void open.delete(name));
      restore?.();
      closing.push(done);
      if (tracker === undefined) alone.push(done);
      while (tracker?.drain.isDone === false && isDraining()) await nextPoll();
      await this.#until(done, tracker);
      if (item === lastWorking) this.#endWork();
    }
    await this.#until(Promise.all(alone));
    for (const { tracker } of this.#things) {
      if (tracker !== undefined) await this.#until(Promise.all(closing), tracker);
      // The sockets' owners have had time to close them.
      tracker?.endSockets();
    }
    if (this.#late && open.size > 0) {
      const fields = { warning: 'FAULT', open: [...open], remedy: lateRemedy };
      this.#logger.warn(fields, 'closing is taking too long: the remaining sockets were destroyed');
    }
    await Promise.all(closing);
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
        tracker?.endIdle();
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

function itemOf(listed: Closing, index: number): Item {
  const item = { thing: wholeOf(listed), name: `${index + 1}: ${listed.constructor?.name ?? 'object'}` };
  const server = serverOf(listed);
  if (server !== undefined) return { ...item, role: 'server', tracker: new SocketTracker(server) };
  if (Symbol.for('coterie.worker') in listed) return { ...item, role: 'worker' };
  return { ...item, role: Symbol.for('coterie.place') in listed ? 'store' : 'other' };
}

const doesWork = ({ role }: Item): boolean => role === 'server' || role === 'worker';

const nextPoll = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, pollMs));
