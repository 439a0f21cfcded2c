import type { DiskCopy } from '../sim-storage.js';
import type { SimMember } from '../sim-member.js';
import { FaultFamily } from './fault-family.js';

/** How long after its creation a copy may be restored, and how long its process then stays down, in ms. */
const copyAgeMs = [300, 3000, 20_000];
const bootWithinMs = [1, 200, 2000];

/**
 * Rolls back one disk at a time, as when an operator restores a machine's snapshot or copies a volume back.
 *
 * As with a lost disk, this happens only while the others agree and have all committed entries. The loss of data that
 * only this member had would be undetectable.
 */
export class SetBackFaults extends FaultFamily {
  override readonly counts = ['disk went back in time', 'member with an old disk began anew'];

  override start(): void {
    this.strikes(this.random.pick([0, 0, 10_000, 30_000]), () => this.#copy());
  }

  #copy(): void {
    const healthy = this.world.alive.filter(isHealthy);
    if (healthy.length === 0) return;
    const { name, machine } = this.random.pick(healthy);
    const copy = machine.copyDisks();
    this.world.time.schedule(this.random.nextInt(this.random.pick(copyAgeMs)), () => this.#putBack(name, copy));
  }

  #putBack(name: string, copy: DiskCopy): void {
    const member = this.world.running.get(name);
    if (this.stopped || member === undefined || !isHealthy(member)) return;
    if (member.machine.incarnation !== copy.incarnation || !this.world.atlas.mayLose(member)) return;
    this.world.setBack(name, copy);
    this.bootLater(name, bootWithinMs);
  }
}

/** Whether a member's disks hold exactly what was written to them. */
function isHealthy({ machine, engine }: SimMember): boolean {
  const { damaged, untraceable, setBack } = machine;
  return engine.replica !== undefined && !damaged && untraceable === 0 && setBack === undefined;
}
