import type { SeededRandom } from '@coterie/raft/testing';
import type { SimWorld } from '../sim-world.js';

/**
 * Faults of one kind: network, disks, clocks, processes or membership.
 *
 * A family draws its intensity from its own random source when it starts, and often draws zero: a fault that is always
 * present hides bugs that occur only without it (swarm testing). It injects faults until `stop`.
 */
export abstract class FaultFamily<World extends SimWorld = SimWorld> {
  /** The printed names of its counters. */
  abstract readonly counts: readonly string[];
  protected readonly world: World;
  protected readonly random: SeededRandom;
  /** The virtual time, in ms, at which it stops injecting faults. */
  protected readonly untilMs: number;
  protected stopped = false;
  /** The healed members, while the others' faults are permanent. Undefined before and after. */
  protected core: ReadonlySet<string> | undefined;

  constructor(world: World, random: SeededRandom, untilMs = world.parameters.simulatedMs) {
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

  /** Limits the family to members outside the core, or stops it if there are none. @returns whether it continues */
  protected excludeCore(core: ReadonlySet<string>): boolean {
    const continues = this.world.names.some((name) => !core.has(name));
    if (continues) this.core = core;
    else this.stop();
    return continues;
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
   * unless the family continues outside the core. A mean of 0 turns the fault off.
   */
  protected strikes(meanMs: number, strike: () => void): void {
    if (meanMs === 0) return;
    this.after(this.random.nextInt(2 * meanMs), () => {
      if (this.core === undefined && this.world.time.now >= this.untilMs) return;
      strike();
      this.strikes(meanMs, strike);
    });
  }

  /** Runs `act` after a delay, unless the family has stopped by then. */
  protected after(ms: number, act: () => void): void {
    this.world.time.schedule(ms, () => {
      if (!this.stopped) act();
    });
  }

  /** Restarts a process within one of these times, unless it is already running by then. */
  protected bootLater(name: string, withinMs: readonly number[]): void {
    this.after(this.random.nextInt(this.random.pick(withinMs)), () => this.world.bootIfDown(name));
  }
}

export type FaultFamilyClass = new (world: SimWorld, random: SeededRandom) => FaultFamily;

export function shuffled<T>(random: SeededRandom, items: readonly T[]): T[] {
  const out = [...items];
  for (let i = out.length - 1; i > 0; i--) {
    const j = random.nextInt(i + 1);
    [out[i], out[j]] = [out[j]!, out[i]!];
  }
  return out;
}
