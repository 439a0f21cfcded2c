import { hasCode } from '@coterie/errors';
import type { SeededRandom } from '@coterie/raft/testing';
import type { SimMember } from '../sim-member.js';
import type { SimWorld } from '../sim-world.js';

/**
 * The simulated operator for disks. It restarts a process that a disk error has stopped, and replaces a damaged disk
 * with an empty one, whose member then rejoins.
 */
export class DiskRepair {
  static readonly counts = ['stopped by a failed disk', 'stopped by damage', 'damaged disk replaced'];
  readonly #world: SimWorld;
  readonly #random: SeededRandom;

  constructor(world: SimWorld, random: SeededRandom) {
    this.#world = world;
    this.#random = random;
  }

  /** Handles a process that stopped itself or failed to open. */
  onFailure(member: SimMember, error: Error): void {
    const corrupt = hasCode(error, 'ERR_CORRUPT');
    this.#world.counts.add(corrupt ? 'stopped by damage' : 'stopped by a failed disk');
    const power = this.#random.chance(0.3);
    this.#world.time.schedule(this.#random.nextInt(3000), () => {
      if (member.dead) return;
      this.#world.die(member.name, power ? 'power' : 'kill');
      // Without damage at rest, only a read was corrupted, and `replace` keeps the disk.
      if (corrupt) this.replace(member.name);
      this.bootLater(member.name);
    });
  }

  /** Replaces a stopped machine's disk with an empty one, if it is damaged. */
  replace(name: string): void {
    const machine = this.#world.machines.get(name)!;
    if (!machine.damaged) return;
    this.#world.note(`replace ${name}`);
    this.#world.counts.add('damaged disk replaced');
    machine.wipe();
  }

  bootLater(name: string): void {
    this.#world.time.schedule(this.#random.nextInt(this.#random.pick([200, 5000])), () => this.#world.bootIfDown(name));
  }

  /** Replaces these members' damaged disks, and restarts those that are damaged or have stopped. */
  finish(names: readonly string[]): void {
    for (const name of names) {
      const machine = this.#world.machines.get(name)!;
      const member = this.#world.running.get(name);
      // A fault that has already fired may stop its process later, when it is noticed.
      const struck = machine.allowedErrors.storage || machine.allowedErrors.corrupt;
      // It is already repairing itself.
      if (machine.healable && member?.engine.status.state === 'rebuilding') continue;
      if (!machine.damaged && !struck && member?.engine.status.state !== 'failed') continue;
      if (member !== undefined) this.#world.die(name, 'kill');
      this.replace(name);
      this.#world.boot(name);
    }
  }
}
