import type { RaftCore } from '../core/core.js';
import type { StateMachine } from '../ports/state-machine.js';
import type { Applier } from './applier.js';
import { electionTicks, stateMachineStallTicks, type NodeOptions } from './options.js';

/**
 * Sees that a state machine stands still while the log works: a disk that hangs below the state alone. A leader on such
 * a disk commits, applies nothing and takes no write, and its heartbeats keep everybody else from serving.
 *
 * Only a wait in which nothing at all moves counts, in ticks: a slow disk, a long apply and a blocked event loop do
 * not. What has stood still is unfit until it has applied what was committed by then and waits for nothing more: a disk
 * that moves once a minute must not lead in between.
 */
export class ApplyStallDetector {
  readonly #core: RaftCore;
  readonly #machine: StateMachine;
  readonly #applier: Applier;
  readonly #stallTicks: number;
  #progress: number | undefined;
  #stalledTicks = 0;
  #unfitUntil: number | undefined;
  /** The term that is given up, whether its hand-over was begun, and for how many ticks one may still succeed. */
  #resignation = { term: 0, transferStarted: false, ticks: 0 };
  readonly #transferTicks: number;

  constructor(core: RaftCore, machine: StateMachine, applier: Applier, options: NodeOptions) {
    this.#core = core;
    this.#machine = machine;
    this.#applier = applier;
    this.#stallTicks = stateMachineStallTicks(options);
    this.#transferTicks = electionTicks(options);
  }

  /** A tick, before the core's: an unfit member must not campaign in it. */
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
   * Hands over, once a term, so that nobody has to wait out an election timeout; where that does not succeed, because
   * the successor is unfit as well or gone, whoever can may campaign. Hand-overs that others ask for count as well, and
   * do not put it off: a program may ask for one after the other.
   */
  #resign(): void {
    const core = this.#core;
    const { voters, votersOutgoing } = core.conf;
    // Nobody else could lead: the only voter goes on, and serves what it can.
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
