import { FaultFamily } from './fault-family.js';

/** A killed process restarts within one of these times. */
const bootWithinMs = [200, 8000];

/** Process crashes, power outages and permanently lost disks. */
export class CrashFaults extends FaultFamily {
  override readonly counts = ['process killed', 'power lost', 'disk lost', 'restart loop', 'member dead for good'];

  override start(): void {
    const random = this.random;
    this.strikes(random.pick([4000, 10_000, 30_000]), () => this.#crash());
    if (random.chance(0.4)) this.strikes(20_000, () => this.#wipe());
    if (random.chance(0.3)) this.strikes(30_000, () => this.#loop(3 + random.nextInt(8)));
    // So that the final state has often survived a blackout.
    if (random.chance(0.5)) this.world.time.schedule(this.untilMs - 500, () => this.#blackout());
  }

  /** Starts the core. Other members that are down stay down, and some more are killed. */
  override freeze(core: ReadonlySet<string>): void {
    this.stopped = true;
    const { names, running, counts } = this.world;
    for (const name of names) {
      if (core.has(name)) this.world.bootIfDown(name);
      else {
        if (this.random.chance(0.3)) this.world.die(name, 'kill');
        if (!running.has(name)) counts.add('member dead for good');
      }
    }
  }

  /** Restarts all members that are down. */
  override stop(): void {
    super.stop();
    for (const name of this.world.names) this.world.bootIfDown(name);
  }

  /** A crash loop, in which a supervisor keeps restarting a process. */
  #loop(times: number, name = this.random.pick(this.world.names)): void {
    if (this.stopped || times === 0) return;
    this.world.counts.add('restart loop');
    this.world.die(name, 'kill');
    this.after(this.random.nextInt(50), () => {
      this.world.bootIfDown(name);
      this.world.time.schedule(this.random.nextInt(200), () => this.#loop(times - 1, name));
    });
  }

  /** Any number of members may be down at once, including all. */
  #crash(): void {
    const { alive } = this.world;
    if (alive.length === 0) return;
    if (this.random.chance(0.3)) {
      this.#blackout();
      return;
    }
    const { name } = this.random.pick(alive);
    this.world.die(name, this.random.chance(0.6) ? 'power' : 'kill');
    this.bootLater(name, bootWithinMs);
  }

  /**
   * Stalls all disks, then cuts the power to all machines. Only in this fault do acknowledged writes survive solely on
   * synced disks.
   */
  #blackout(): void {
    const { machines, time } = this.world;
    const slowness = this.random.pick([1, 100, 2000]);
    for (const machine of machines.values()) machine.slowness = slowness;
    time.schedule(this.random.nextInt(400), () => {
      for (const machine of machines.values()) machine.slowness = 1;
      if (this.stopped) return;
      for (const { name } of this.world.alive) {
        this.world.die(name, 'power');
        this.bootLater(name, bootWithinMs);
      }
    });
  }

  /** Permanently loses a disk that the cluster can do without. */
  #wipe(): void {
    const { alive, atlas } = this.world;
    const candidates = alive.filter((member) => atlas.mayLose(member));
    if (candidates.length === 0) return;
    const { name } = this.random.pick(candidates);
    this.world.die(name, 'wipe');
    this.bootLater(name, bootWithinMs);
  }
}
