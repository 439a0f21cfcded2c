import type { Message } from '@coterie/raft';
import type { ExpectedLog, StagedBatch } from './expected-log.js';

/** It takes this many heartbeats, over at least an election timeout, because one may be sent before the next tick. */
const seenMax = 5;

/**
 * A leader with a stalled disk must stop its heartbeats, so that the others can elect one that can write (etcd issue
 * 13527).
 */
export class StallChecks {
  readonly #electionTimeoutMs: number;
  readonly #report: (problem: string) => void;
  readonly #seen = new Map<StagedBatch, { readonly sinceMs: number; lastMs: number; times: number }>();

  constructor(electionTimeoutMs: number, report: (problem: string) => void) {
    this.#electionTimeoutMs = electionTimeoutMs;
    this.#report = report;
  }

  /** @param nowMs by the member's clock */
  send({ name, oldest }: ExpectedLog, { type, term }: Message, nowMs: number): void {
    if (type !== 'heartbeat' || oldest === undefined || nowMs - oldest.atMs < 2 * this.#electionTimeoutMs) return;
    const seen = this.#seen.get(oldest) ?? { sinceMs: nowMs, lastMs: nowMs, times: 0 };
    this.#seen.set(oldest, seen);
    if (nowMs > seen.lastMs) seen.times++;
    seen.lastMs = nowMs;
    if (seen.times < seenMax || nowMs - seen.sinceMs < this.#electionTimeoutMs) return;
    this.#report(
      `stalled leader: ${name} goes on leading term ${term}; its disk stands since ${nowMs - oldest.atMs} ms`,
    );
  }
}
