import type { Message, NodeOptions } from '@coterie/raft';
import type { SimMember } from '../sim-member.js';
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

/**
 * The time without disk progress that docs/reference/limits.md allows: this many election timeouts, and at least this
 * many ms.
 */
const allowedTimeouts = 3;
const allowedMsMin = 2000;
/** Extra timeouts, for a failed transfer and for heartbeats sent before the next tick. */
const graceTimeouts = 2;

interface Wait {
  readonly applied: number;
  readonly operations: number;
  lastMs: number;
  heartbeats: number;
}

/**
 * A leader with a stalled store must stop its heartbeats, because it commits but neither applies nor accepts writes.
 * The check observes only the simulated disk's operations and the leader's applied index.
 */
export class StoreStallChecks {
  readonly #heartbeatMs: number;
  readonly #allowed: number;
  readonly #report: (problem: string) => void;
  readonly #waits = new WeakMap<SimMember, Wait>();

  constructor({ electionTimeoutMs, heartbeatMs }: NodeOptions, report: (problem: string) => void) {
    const ms = Math.max(allowedTimeouts * electionTimeoutMs, allowedMsMin) + graceTimeouts * electionTimeoutMs;
    this.#heartbeatMs = heartbeatMs;
    this.#allowed = Math.ceil(ms / heartbeatMs);
    this.#report = report;
  }

  send(member: SimMember, { type, term }: Message): void {
    const { replica } = member.engine;
    if (type !== 'heartbeat' || replica === undefined) return;
    const { node, machine } = replica;
    const { now } = member.process;
    const applied = node.appliedIndex;
    const operations = member.machine.storeOperations;
    const wait = this.#waits.get(member);
    // A full disk fails immediately, so reads continue, and some member must lead even if all disks are full.
    const waits = node.commitIndex > applied || (machine.overloaded && machine.noSpace === undefined);
    const { voters, votersOutgoing } = node.cluster.conf;
    // The only voter always stays leader.
    const alone = new Set([...voters, ...votersOutgoing]).size === 1;
    if (!waits || alone || wait?.applied !== applied || wait.operations !== operations) {
      this.#waits.set(member, { applied, operations, lastMs: now, heartbeats: 0 });
      return;
    }
    // Heartbeats are counted, not timed, so that a pause or a clock jump does not matter. Those for reads come between
    // ticks, and are skipped.
    if (now - wait.lastMs < 0.9 * this.#heartbeatMs) return;
    wait.lastMs = now;
    if (++wait.heartbeats !== this.#allowed) return;
    this.#report(
      `stalled store: ${member.name} goes on leading term ${term}; its store has done nothing for ${wait.heartbeats} heartbeats`,
    );
  }
}
