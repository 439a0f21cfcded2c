import { SeededRandom } from '@coterie/raft/testing';
import { ClientFaults } from './faults/client-faults.js';
import { ClockFaults } from './faults/clock-faults.js';
import { CrashFaults } from './faults/crash-faults.js';
import { DiskDamageFaults } from './faults/disk-damage.js';
import { DiskErrorFaults } from './faults/disk-errors.js';
import { DiskStallFaults } from './faults/disk-stalls.js';
import { Drills } from './faults/drills.js';
import { FailpointFaults } from './faults/failpoint-faults.js';
import type { FaultFamily, FaultFamilyClass } from './faults/fault-family.js';
import { familyNames, type FamilyName } from './faults/fault-names.js';
import { GarbageFaults } from './faults/garbage-faults.js';
import { MembershipFaults } from './faults/membership-faults.js';
import { NetworkFaults } from './faults/network-faults.js';
import { SetBackFaults } from './faults/set-back-faults.js';
import type { SimWorld } from './sim-world.js';

const families: Record<FamilyName, FaultFamilyClass> = {
  network: NetworkFaults,
  disks: DiskStallFaults,
  clocks: ClockFaults,
  garbage: GarbageFaults,
  membership: MembershipFaults,
  failpoints: FailpointFaults,
  errors: DiskErrorFaults,
  damage: DiskDamageFaults,
  setBacks: SetBackFaults,
  crashes: CrashFaults,
  clients: ClientFaults,
};

/**
 * The index of the drills' random source. Families that were added later come after it, which keeps old seeds valid.
 */
const drillsAt = 10;

/** All faults of one world. Each family has its own random source, so a change to one does not affect the others. */
export class SimNemesis {
  readonly #active: readonly FaultFamily[];
  readonly #families: readonly FaultFamily[];

  constructor(world: SimWorld, seed: number) {
    const chance = (i: number): SeededRandom => new SeededRandom((seed ^ 0x5eed) * 31 + i);
    const { families: chosen, drills } = world.parameters;
    const drill = drills.length > 0 ? [new Drills(world, chance(drillsAt))] : [];
    const all = familyNames.map((name, i) => {
      const family = new families[name](world, chance(i < drillsAt ? i : i + 1));
      world.counts.declare(family.counts);
      return { name, family };
    });
    const active = all.filter(({ name }) => chosen.includes(name));
    this.#active = [...drill, ...active.map(({ family }) => family)];
    // Members that are down are always restarted.
    const healing = all.filter(({ name }) => name === 'crashes' || chosen.includes(name));
    this.#families = [...drill, ...healing.map(({ family }) => family)];
  }

  start(): void {
    for (const family of this.#active) family.start();
  }

  /** Heals the core, and makes all other members' faults permanent. */
  freeze(core: ReadonlySet<string>): void {
    for (const family of this.#families) family.freeze(core);
  }

  /** Stops all faults and restarts all members. */
  stop(): void {
    for (const family of this.#families) family.stop();
  }
}
