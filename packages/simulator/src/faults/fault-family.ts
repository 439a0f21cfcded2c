import type { SeededRandom } from '@coterie/raft/testing';
import type { SimWorld } from '../sim-world.js';

/**
 * Faults of one kind: network, disks, clocks, processes or membership.
 *
 * A family draws its intensity from its own random source when it starts, and often draws zero: a fault that is always
 * present hides bugs that occur only without it (swarm testing). It injects faults until `stop`.
 */
export abstract class FaultFamily {
  /** The printed names of its counters. */
  abstract readonly counts: readonly string[];
  protected readonly world: SimWorld;
  protected readonly random: SeededRandom;
  /** The virtual time, in ms, at which it stops injecting faults. */
  protected readonly untilMs: number;
  protected stopped = false;
  /** The healed members, while the others' faults are permanent. Undefined before and after. */
  protected core: ReadonlySet<string> | undefined;

  constructor(world: SimWorld, random: SeededRandom, untilMs: number) {
    this.world = world;
    this.random = random;
    this.untilMs = untilMs;
  }

  abstract start(): void;

  /**
   * Stops new faults for the core and heals it. The other members' faults become permanent and may get worse, so the
   * cluster must serve without them. By default, a family just stops.
   */
  freeze(_core: ReadonlySet<string>): void {
    this.stop();
  }

  /** Limits the family to members outside the core. @returns whether there are any */
  protected excludeCore(core: ReadonlySet<string>): boolean {
    if (this.world.names.every((name) => core.has(name))) return false;
    this.core = core;
    return true;
  }

  /** The members that it may affect now. */
  protected get within(): readonly string[] {
    const { core } = this;
    return core === undefined ? this.world.names : this.world.names.filter((name) => !core.has(name));
  }

  /** Stops new faults and undoes the existing ones. */
  stop(): void {
    this.stopped = true;
    this.core = undefined;
  }

  /**
   * Calls `strike` at random intervals of `meanMs` on average, until the family stops. It also ends at `untilMs`,
   * unless the family continues outside the core.
   */
  protected strikes(meanMs: number, strike: () => void): void {
    this.world.time.schedule(this.random.nextInt(2 * meanMs), () => {
      if (this.stopped || (this.core === undefined && this.world.time.now >= this.untilMs)) return;
      strike();
      this.strikes(meanMs, strike);
    });
  }

  /** Restarts a process within one of these times, unless it is already running by then. */
  protected bootLater(name: string, withinMs: readonly number[]): void {
    this.world.time.schedule(this.random.nextInt(this.random.pick(withinMs)), () => {
      if (!this.stopped && !this.world.running.has(name)) this.world.boot(name);
    });
  }
}

export type FaultFamilyClass = new (world: SimWorld, random: SeededRandom, untilMs: number) => FaultFamily;

export function shuffled<T>(random: SeededRandom, items: readonly T[]): T[] {
  const out = [...items];
  for (let i = out.length - 1; i > 0; i--) {
    const j = random.nextInt(i + 1);
    [out[i], out[j]] = [out[j]!, out[i]!];
  }
  return out;
}
