import { repairDisks } from './drill-steps.js';
import { FaultFamily } from './fault-family.js';

const logAlone = 2;
/** A store this many times slower is stalled: no operation completes within any timeout. */
const stalled = 1_000_000;

export class DiskStallFaults extends FaultFamily {
  override readonly counts = ['disk slowed', 'log stalled for 5 s'];

  override start(): void {
    const random = this.random;
    this.strikes(random.pick([5000, 20_000]), () => this.#slow());
  }

  /**
   * Outside the core, stalled disks stay stalled and others may stall too. A slow store now stalls completely, because
   * a leader keeps leading while its store makes any progress.
   */
  override freeze(core: ReadonlySet<string>): void {
    if (!this.excludeCore(core)) return;
    repairDisks(this.world, core);
    for (const name of this.within) {
      const machine = this.world.machines.get(name)!;
      if (machine.storeSlowness > 1) machine.storeSlowness = stalled;
    }
  }

  override stop(): void {
    super.stop();
    repairDisks(this.world, this.world.names);
  }

  #slow(): void {
    const machines = this.within;
    const slow = this.random.chance(0.3) ? machines : [this.random.pick(machines)];
    const slowness = this.random.pick([20, 500, 5000, 20_000]);
    const forMs = this.random.nextInt(this.random.pick([4000, 4000, 10_000]));
    for (const name of slow) {
      const machine = this.world.machines.get(name)!;
      this.world.counts.add('disk slowed');
      // The log, the store, or both.
      const part = this.random.nextInt(3);
      if (part !== 1) machine.slowness = slowness;
      if (part !== logAlone) machine.storeSlowness = this.core === undefined ? slowness : stalled;
      this.world.time.schedule(forMs, () => {
        if (this.core?.has(name) !== false) repairDisks(this.world, [name]);
      });
    }
  }
}
