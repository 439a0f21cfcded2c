import type { DiskStrike } from '@coterie/mvcc/testing';
import type { Plan } from '../planned-faults.js';
import type { SimMachine } from '../sim-storage.js';
import { FaultFamily } from './fault-family.js';

interface DiskError {
  readonly count: string;
  readonly strike: DiskStrike;
  /** The points where it may occur. One is drawn. */
  readonly points: readonly string[];
  /** The kind of error with which a process may stop. */
  readonly allowedError: 'storage' | 'corrupt';
}

const eio = { kind: 'error', code: 'EIO' } as const;
const writes = [
  'wal.write',
  'wal.write',
  'segment.write',
  'history.write',
  'kv.write',
  'export.write',
  'current.write',
];
const syncs = ['wal.datasync', 'wal.datasync', 'segment.datasync', 'history.datasync', 'kv.sync', 'current.sync'];
const reads = ['wal.read', 'identity.readFile', 'current.readFile', 'history.read', 'export.read', 'kv.read'];
const names = [
  'segment.rename',
  'wal.unlink',
  'wal.syncDirectory',
  'current.rename',
  'current.syncDirectory',
  'kv.open',
];

const diskErrors: readonly DiskError[] = [
  { count: 'EIO on write', strike: eio, points: writes, allowedError: 'storage' },
  { count: 'EIO on fsync', strike: eio, points: syncs, allowedError: 'storage' },
  // A failed read of the state counts as damage.
  { count: 'EIO on read', strike: eio, points: reads, allowedError: 'corrupt' },
  {
    count: 'EIO on names',
    strike: eio,
    points: [...names, 'identity.rename', 'identity.syncDirectory'],
    allowedError: 'storage',
  },
  {
    count: 'short read',
    strike: { kind: 'short' },
    points: reads.filter((at) => at !== 'kv.read'),
    allowedError: 'corrupt',
  },
  { count: 'bit flipped on read', strike: { kind: 'flip' }, points: reads, allowedError: 'corrupt' },
];

const storeIsFull: DiskError = {
  count: 'ENOSPC',
  strike: { kind: 'error', code: 'ENOSPC' },
  points: ['kv.write'],
  allowedError: 'storage',
};

/** A fault that has not fired by then is cancelled. */
const waitMs = 20_000;

/**
 * Disks that fail or corrupt a single operation, and disks that are full for a while.
 *
 * Any number of members may be affected at once. Each must stop instead of ignoring the error, and still have its
 * acknowledged writes after a restart.
 */
export class DiskErrorFaults extends FaultFamily {
  override readonly counts = [...diskErrors.map(({ count }) => count), 'ENOSPC'];
  readonly #waiting = new Map<Plan, SimMachine>();

  override start(): void {
    const random = this.random;
    this.strikes(random.pick([0, 0, 5000, 15_000, 60_000]), () => this.#fail());
    this.strikes(random.pick([0, 0, 0, 20_000, 60_000]), () => this.#fill());
  }

  /** Outside the core, disks keep failing and full ones stay full. */
  override freeze(core: ReadonlySet<string>): void {
    if (this.excludeCore(core)) for (const name of core) this.#repair(this.world.machines.get(name)!);
  }

  override stop(): void {
    super.stop();
    for (const machine of this.world.machines.values()) this.#repair(machine);
  }

  #repair(machine: SimMachine): void {
    for (const [plan, on] of this.#waiting) {
      if (on !== machine) continue;
      this.#waiting.delete(plan);
      machine.plannedFaults.cancel(plan);
    }
    machine.disk.capacityBytes = Infinity;
  }

  #machines(): readonly SimMachine[] {
    return this.within.map((name) => this.world.machines.get(name)!);
  }

  #fail(): void {
    const machine = this.random.pick(this.#machines());
    const plan = this.#plan(machine, this.random.pick(diskErrors));
    this.world.time.schedule(waitMs, () => {
      this.#waiting.delete(plan);
      machine.plannedFaults.cancel(plan);
    });
  }

  /** Leaves one disk or all with almost no free space for a while. */
  #fill(): void {
    const machines = this.#machines();
    const full = this.random.chance(0.3) ? machines : [this.random.pick(machines)];
    const forMs = this.random.nextInt(this.random.pick([1000, 10_000]));
    const freeBytes = this.random.nextInt(this.random.pick([1, 1000, 64_000]));
    for (const machine of full) {
      const { disk } = machine;
      const refused = disk.counters.noSpace;
      disk.capacityBytes = disk.usedBytes + freeBytes;
      machine.allowedErrors.storage = true;
      // The LevelDB model uses no space on the simulated disk, unlike the real one.
      const store = this.random.chance(0.3) ? this.#plan(machine, storeIsFull) : undefined;
      this.world.time.schedule(forMs, () => {
        if (store !== undefined) machine.plannedFaults.cancel(store);
        if (this.core === undefined) disk.capacityBytes = Infinity;
        this.world.counts.add('ENOSPC', disk.counters.noSpace - refused);
      });
    }
  }

  #plan(machine: SimMachine, { count, strike, points, allowedError }: DiskError): Plan {
    const plan: Plan = {
      point: this.random.pick(points),
      skip: this.random.pick([0, 0, 1, 5, 30]),
      strike,
      fired: () => {
        this.#waiting.delete(plan);
        machine.allowedErrors[allowedError] = true;
        // A corrupted read may also look like a failed operation, such as a truncated file.
        if (allowedError === 'corrupt') machine.allowedErrors.storage = true;
        this.world.counts.add(count);
        this.world.note(`${count} ${plan.point}`);
      },
    };
    this.#waiting.set(plan, machine);
    machine.plannedFaults.plan(plan);
    return plan;
  }
}
