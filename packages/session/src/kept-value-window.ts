import { featureLevels, levelOf, type WriteRequest } from '@coterie/kv/commands';
import type { Flight } from '@coterie/system';
import { WindowPacer } from './window-pacer.js';

/** What one write counts for. The pacer's window then holds between 32 and 2,048 of them. */
const writeBytes = 4 * 1024;
/**
 * Fast writes do not show that the next ones are fast too. So however fast they are, only this many may be in flight
 * for each `ms` of the round trip. A nearby leader needs no more, and a distant one still gets 2,560 per second.
 */
const perRoundTrip = { writes: 64, ms: 25 } as const;

/** Whether apply rewrites a stored value that the request does not carry, as it does for `expire`. */
export function keepsValue(request: WriteRequest): boolean {
  return request.kind === 'txn' && levelOf(request) === featureLevels.keptValues;
}

/**
 * Limits a session's writes in flight that keep a value. Their size says nothing about their cost: 256 of them fit into
 * 20 kB, and can make a renewal wait for 256 MB of writes. So they have a measured window of their own.
 */
export class KeptValueWindow {
  readonly #pacer = new WindowPacer(Infinity);
  #bytes = 0;

  get isFull(): boolean {
    const { roundTripMs, limitBytes } = this.#pacer;
    // A closing process has no time for more round trips.
    if (limitBytes === Infinity) return false;
    const shares = roundTripMs === Infinity ? 1 : Math.max(1, roundTripMs / perRoundTrip.ms);
    return this.#bytes >= Math.min(limitBytes, shares * perRoundTrip.writes * writeBytes);
  }

  tick(nowMs: number): void {
    this.#pacer.tick(nowMs, this.#bytes);
  }

  endSlowStart(): void {
    this.#pacer.endSlowStart();
  }

  /** @param oldest the flight of the session's oldest command */
  issued(oldest: Flight | undefined): Flight {
    this.#bytes += writeBytes;
    return this.#pacer.issued(this.#bytes, oldest);
  }

  /** @param hasSettled false if the write was abandoned before it was sent */
  removed(flight: Flight, hasSettled: boolean): void {
    this.#bytes -= writeBytes;
    if (hasSettled) this.#pacer.settled(flight, writeBytes, this.#bytes);
  }
}
