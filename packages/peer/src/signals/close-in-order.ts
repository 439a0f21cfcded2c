import type { Logger } from '../options/peer-options.js';
import { closeThing, type Closing } from './close-thing.js';
import { serverOf, ServerWatch } from './socket-tracker.js';

/** How often a server that closes is looked at. */
const lookMs = 20;

/** Things that are to be closed one after the other, and what is known of their servers until then. */
export class CloseInOrder {
  readonly #things: readonly { readonly thing: Closing; readonly name: string; readonly watch?: ServerWatch }[];
  readonly #logger: Logger;
  #late = false;

  constructor(things: readonly Closing[], logger: Logger) {
    this.#logger = logger;
    this.#things = things.map((thing, i) => {
      const server = serverOf(thing);
      const name = `${i + 1}: ${thing.constructor?.name ?? 'object'}`;
      return { thing, name, ...(server === undefined ? {} : { watch: new ServerWatch(server) }) };
    });
  }

  /** Forgets the servers. */
  stop(): void {
    for (const { watch } of this.#things) watch?.stop();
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
    for (const { thing, name, watch } of this.#things) {
      open.add(name);
      const done = this.#close(thing, name).then(() => void open.delete(name));
      closing.push(done);
      if (watch === undefined) alone.push(done);
      await this.#until(done, watch);
    }
    await this.#until(Promise.all(alone));
    for (const { watch } of this.#things) {
      if (watch !== undefined) await this.#until(Promise.all(closing), watch);
      // Whoever would end them has had the time for it.
      watch?.endSockets();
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
  async #until(done: Promise<unknown>, watch?: ServerWatch): Promise<void> {
    await new Promise<void>((resolve) => {
      const look = (): void => {
        watch?.endIdle();
        if (this.#late || watch?.quiet === true) settle();
      };
      const timer = setInterval(look, lookMs);
      const settle = (): void => {
        clearInterval(timer);
        resolve();
      };
      void done.then(settle);
    });
  }
}
