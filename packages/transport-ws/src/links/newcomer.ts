import type { Connection } from '../connection/connection.js';

/**
 * An incoming connection that waits while its peer's previous one is probed. Its socket is paused, so it holds only the
 * frames that were already read.
 */
export class Newcomer {
  readonly connection: Connection;
  readonly callsFrom: string;
  readonly #frames: Buffer[] = [];

  constructor(connection: Connection, callsFrom: string) {
    this.connection = connection;
    this.callsFrom = callsFrom;
    connection.pause();
  }

  hold(frame: Buffer): void {
    this.#frames.push(frame);
    // The read throttle may have resumed it.
    this.connection.pause();
  }

  /** Ends the wait. @returns the frames that have arrived meanwhile */
  release(): readonly Buffer[] {
    this.connection.resume();
    return this.#frames;
  }
}
