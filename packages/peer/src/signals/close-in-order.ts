import type { Logger } from '@coterie/kv';
import { closeThing, type Closing } from './close-thing.js';
import { serverOf, SocketTracker } from './socket-tracker.js';

/** How often a server that closes is looked at. */
const pollMs = 20;

/** Things that are to be closed one after the other, and what is known of their servers until then. */
export class CloseInOrder {
  readonly #things: readonly { readonly thing: Closing; readonly name: string; readonly tracker?: SocketTracker }[];
  readonly #logger: Logger;
  #late = false;

  constructor(things: readonly Closing[], logger: Logger) {
    this.#logger = logger;
    this.#things = things.map((thing, i) => {
      const server = serverOf(thing);
      const name = `${i + 1}: ${thing.constructor?.name ?? 'object'}`;
      return { thing, name, ...(server === undefined ? {} : { tracker: new SocketTracker(server) }) };
    });
  }

  /** Forgets the servers. */
  stop(): void {
    for (const { tracker } of this.#things) tracker?.stop();
  }

  /** Waits for nothing any more: what has not been told to close is told now, and sockets end. */
  hurry(): void {
    this.#late = true;
  }

  /**
   * Each thing begins to close when the one before it is closed, or when that is a server which has answered all its
   * requests and only waits for sockets that others end: those of a peer that listens on it, which comes later.
   * Resolves when all are closed.
   */
  async run(): Promise<void> {
    const open = new Set<string>();
    const closing: Promise<void>[] = [];
    const alone: Promise<void>[] = [];
    for (const { thing, name, tracker } of this.#things) {
      open.add(name);
      const done = this.#close(thing, name).then(() => void open.delete(name));
      closing.push(done);
      if (tracker === undefined) alone.push(done);
      await this.#until(done, tracker);
    }
    await this.#until(Promise.all(alone));
    for (const { tracker } of this.#things) {
      if (tracker !== undefined) await this.#until(Promise.all(closing), tracker);
      // Whoever would end them has had the time for it.
      tracker?.endSockets();
    }
    if (this.#late && open.size > 0)
      this.#logger.warn({ open: [...open] }, 'closing is taking too long: the remaining sockets were destroyed');
    await Promise.all(closing);
  }

  async #close(thing: Closing, name: string): Promise<void> {
    try {
      await closeThing(thing);
    } catch (error) {
      this.#logger.error({ error, thing: name }, 'close failed');
    }
  }

  /** Until something is done, or a server is quiet, or it is late. */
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
