import { allowedFlightMs, resizedWindow, type Flight } from '@coterie/system';
import type { RaftCore } from '../core/core.js';
import type { Index, NodeId } from '../core/messages.js';

/** A window takes this many entries, so that acknowledgements come while it is being sent. */
export const entriesPerWindow = 4;
/** The first window, which is added to the measured one. */
const bytesMin = 256 * 1024;

/** Decides how far a leader's log may run ahead of the members. */
export interface LogWindow {
  /** The largest entry that suits the window. */
  readonly entryBytes: number;
  /** Whether the next entry must wait. */
  delays(): boolean;
  /** Call it when the core has appended an entry. */
  wrote(bytes: number): void;
  /** @param call it has sent a write or a read @returns whether waiting entries should be tried again */
  heard(id: NodeId, call: boolean): boolean;
  tick(): void;
}

interface OpenEntry extends Flight {
  readonly index: Index;
  readonly ownBytes: number;
}

/**
 * Keeps a leader's log within `allowedFlightMs` of its own disk and its fastest quorum. Nothing can pass an entry, so a
 * longer backlog would delay every heartbeat, renewal and small write.
 *
 * An entry is in flight until it is committed and on the local disk. The commit index already follows the fastest
 * quorum, of both halves when joint, so no member is measured by itself.
 *
 * One instance serves one leadership. It counts time in ticks, so that a blocked event loop does not narrow the window.
 */
export class LagLimit implements LogWindow {
  readonly #core: RaftCore;
  readonly #tickMs: number;
  readonly #firstBytes: number;
  /** In the order of the log. Their own sizes add up to `#openBytes`. */
  readonly #open: OpenEntry[] = [];
  #openBytes = 0;
  #measuredBytes = 0;
  #shortestMs = Infinity;
  #nowMs = 0;

  /** @param lagBytes widens the first window */
  constructor(core: RaftCore, tickMs: number, lagBytes = 0) {
    this.#core = core;
    this.#firstBytes = Math.max(bytesMin, lagBytes);
    this.#tickMs = tickMs;
  }

  get entryBytes(): number {
    return (this.#firstBytes + this.#measuredBytes) / entriesPerWindow;
  }

  delays(): boolean {
    return this.#openBytes >= this.#firstBytes + this.#measuredBytes;
  }

  wrote(ownBytes: number): void {
    const startMs = this.#nowMs;
    const ageMs = startMs - (this.#open[0]?.startMs ?? startMs);
    this.#openBytes += ownBytes;
    this.#open.push({ index: this.#core.lastIndex, ownBytes, startMs, ageMs, bytes: this.#openBytes });
  }

  heard(): boolean {
    const delayed = this.delays();
    const done = Math.min(this.#core.commit, this.#core.durableIndex);
    while (this.#open.length > 0 && this.#open[0]!.index <= done) {
      const entry = this.#open.shift()!;
      this.#openBytes -= entry.ownBytes;
      this.#shortestMs = Math.min(this.#shortestMs, this.#nowMs - entry.startMs);
      const allowedMs = allowedFlightMs(this.#shortestMs, this.#tickMs);
      this.#measuredBytes = resizedWindow(this.#measuredBytes, entry, this.#nowMs, allowedMs);
    }
    return delayed;
  }

  tick(): void {
    // A change of members can commit entries without any message.
    this.heard();
    this.#nowMs += this.#tickMs;
  }
}
