import type { RaftCore } from '../core/core.js';
import type { StateMachine } from '../ports/state-machine.js';
import type { Applier } from './applier.js';
import { electionTicks, stateMachineStallTicks, type NodeOptions } from './options.js';

/**
 * Detects a stalled state machine while the log still works, as when only the store's disk hangs. Such a leader commits
 * but cannot apply or accept writes, and its heartbeats prevent an election.
 *
 * Only ticks without any progress count, so a slow disk, a long apply or a blocked event loop is not a stall. A stalled
 * member stays unfit until it has applied what was committed by then and has no pending wait: a disk that responds once
 * a minute must not lead in between.
 */
export class ApplyStallDetector {
  readonly #core: RaftCore;
  readonly #machine: StateMachine;
  readonly #applier: Applier;
  readonly #stallTicks: number;
  #progress: number | undefined;
  #stalledTicks = 0;
  #unfitUntil: number | undefined;
  /** The term being resigned, whether its transfer has started, and the ticks left for a transfer to succeed. */
  #resignation = { term: 0, transferStarted: false, ticks: 0 };
  readonly #transferTicks: number;

  constructor(core: RaftCore, machine: StateMachine, applier: Applier, options: NodeOptions) {
    this.#core = core;
    this.#machine = machine;
    this.#applier = applier;
    this.#stallTicks = stateMachineStallTicks(options);
    this.#transferTicks = electionTicks(options);
  }

  /** Call before the core's tick, so that an unfit member does not campaign in it. */
  tick(): void {
    const progress = this.#machine.diskWait === undefined ? this.#applier.loading : this.#machine.diskWait();
    this.#stalledTicks = progress !== undefined && progress === this.#progress ? this.#stalledTicks + 1 : 0;
    this.#progress = progress;
    if (this.#stalledTicks > this.#stallTicks) this.#unfitUntil = this.#core.commit;
    else if (progress === undefined && this.#applier.applied >= (this.#unfitUntil ?? 0)) this.#unfitUntil = undefined;
    this.#core.setFit(this.#unfitUntil === undefined);
    if (this.#stalledTicks > this.#stallTicks && this.#core.isLeader) this.#resign();
  }

  /**
   * Transfers leadership once per term, which avoids an election timeout. If that fails because the successor is unfit
   * or down, the leader steps down. Transfers requested by the application do not extend the deadline, because it may
   * request them repeatedly.
   */
  #resign(): void {
    const core = this.#core;
    const { voters, votersOutgoing } = core.conf;
    // The only voter stays leader, and serves what it can.
    if (![...voters, ...votersOutgoing].some((id) => id !== core.id)) return;
    const { term } = core;
    if (this.#resignation.term !== term)
      this.#resignation = { term, transferStarted: false, ticks: this.#transferTicks };
    const resignation = this.#resignation;
    if (--resignation.ticks >= 0) {
      if (core.transferee !== 0) return;
      if (!resignation.transferStarted && core.transferLeadership(0)) {
        resignation.transferStarted = true;
        return;
      }
    }
    core.stepDown();
  }
}
