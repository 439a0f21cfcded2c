import type { DiskStrike } from '@coterie/mvcc/testing';
import type { NodeId } from '@coterie/raft';
import type { SeededRandom } from '@coterie/raft/testing';
import type { Plan } from '../planned-faults.js';
import type { Misread } from '../misreading.js';
import type { SimMember } from '../sim-member.js';
import type { SimMachine } from '../sim-storage.js';
import type { SimWorld } from '../sim-world.js';
import { DiskRepair } from './disk-repair.js';
import { FaultFamily } from './fault-family.js';

const inHistory = 'bit flipped in history';
/** Damage to files at rest: its counter's name, and the files that it affects. */
const files: readonly { readonly count: string; readonly of: (path: string) => boolean }[] = [
  { count: 'bit flipped in log', of: (path) => path.endsWith('.wal') },
  { count: inHistory, of: (path) => path.endsWith('.history') },
  { count: 'bit flipped in identity', of: (path) => path.endsWith('/IDENTITY') },
];
/** An exported snapshot exists only during its transfer, so it is polled for at this interval. */
const exportsEveryMs = 200;
const inSnapshot = 'bit flipped in snapshot';
/** The share of log reads for lagging members that are corrupted. */
const misreadShare = 0.1;
const inHead = 'bit flipped in hard state';
const inStore = 'bit flipped in store';
const inTable = 'block damaged in store';
/** The most records in one block. */
const blockRecordsMax = 12;
const misdirected = 'write misdirected';
const misdirect: DiskStrike = { kind: 'misdirect' };

/** The retry interval for a fault that is due. The atlas allows damage only in short, calm intervals. */
const retryMs = 25;
/** A planned misdirected write is cancelled after this long. */
const waitMs = 20_000;
/** Log syncs until later records reveal a gap: one that covers the gap, and one for later writes. */
const traceSyncs = 2;

/**
 * Silent disk corruption, on few enough members at once that the cluster must recover.
 *
 * A member that reads the damage must refuse it, because continuing with less than it acknowledged would break its
 * promises. The disk is then replaced, or later if the damage goes unnoticed.
 */
export class DiskDamageFaults extends FaultFamily {
  override readonly counts = [
    ...files.map(({ count }) => count),
    inSnapshot,
    'damaged entry read back',
    inHead,
    inStore,
    inTable,
    misdirected,
    ...DiskRepair.counts,
  ];
  readonly #repair: DiskRepair;
  readonly #waiting = new Map<Plan, { readonly machine: SimMachine; readonly id: NodeId | undefined }>();
  /** Whether a strike is waiting for the atlas to allow it. */
  #due = false;

  constructor(world: SimWorld, random: SeededRandom) {
    super(world, random);
    this.#repair = new DiskRepair(world, random);
    world.onDiskFailure = (member, error) => this.#repair.onFailure(member, error);
  }

  override start(): void {
    const random = this.random;
    const everyMs = this.world.parameters.damageEveryMs ?? random.pick([0, 0, 8000, 20_000, 60_000]);
    if (everyMs === 0) return;
    this.strikes(everyMs, () => {
      if (!this.#due) this.#strikeWhenAllowed();
    });
    this.strikes(exportsEveryMs, () => this.#flipInSnapshot());
    for (const machine of this.world.machines.values()) machine.misread = (bits) => this.#flipInRead(bits);
  }

  /** The core gets healthy disks. Damage outside it stays until it is noticed, and no more is added. */
  override freeze(core: ReadonlySet<string>): void {
    if (!this.excludeCore(core)) return;
    for (const plan of this.#waiting.keys()) this.#cancel(plan);
    this.#repair.finish([...core]);
  }

  override stop(): void {
    super.stop();
    for (const plan of this.#waiting.keys()) this.#cancel(plan);
    this.#repair.finish(this.world.names);
  }

  #strikeWhenAllowed(): void {
    if (this.stopped || this.core !== undefined || this.world.time.now >= this.untilMs) return;
    const candidates = this.world.alive.filter((member) => this.world.atlas.mayLose(member));
    this.#due = candidates.length === 0 || !this.#strike(this.random.pick(candidates));
    if (this.#due) this.world.time.schedule(retryMs, () => this.#strikeWhenAllowed());
  }

  /** @returns false if the member has no data of the drawn kind yet */
  #strike(member: SimMember): boolean {
    const kind = this.random.nextInt(files.length + 4);
    if (kind < files.length) this.#flipInFile(member, files[kind]!);
    else if (kind === files.length) this.#flipInHead(member);
    else if (kind === files.length + 1) this.#damageStore(member, inStore);
    else if (kind === files.length + 2) this.#damageStore(member, inTable);
    else this.#misdirectLater(member);
    return !this.world.atlas.mayLose(member);
  }

  #flipInFile(member: SimMember, { count, of }: (typeof files)[number]): void {
    const { disk } = member.machine;
    const paths = disk.paths.filter(of);
    if (paths.length === 0) return;
    disk.flipBit(this.random.pick(paths));
    this.#damage(member, count);
  }

  /** Needs no permission from the atlas, because an exported snapshot is a copy for one receiver, which rejects it. */
  #flipInSnapshot(): void {
    for (const { machine } of this.world.alive) {
      const path = machine.disk.paths.find((one) => one.endsWith('.export'));
      if (path === undefined || this.random.chance(0.7)) continue;
      machine.disk.flipBit(path);
      this.world.counts.add(inSnapshot);
    }
  }

  /**
   * Entries are read back while a member lags, when the atlas allows no disk to be lost. So only this process's reads
   * are corrupted, once or permanently. The leader must send none of it, and still bring the member up to date.
   */
  #flipInRead(bits: number): Misread | undefined {
    if (this.stopped || this.core !== undefined || !this.random.chance(misreadShare)) return undefined;
    return { bit: this.random.nextInt(bits), lasts: this.random.chance(0.5) };
  }

  /** A log segment's header repeats the hard state. */
  #flipInHead(member: SimMember): void {
    const { disk } = member.machine;
    const path = disk.paths.findLast((one) => one.endsWith('.wal'));
    if (path === undefined) return;
    disk.flipBit(path, this.random.nextInt(128 * 8));
    this.#damage(member, inHead);
  }

  /** Damages a record or a block. Cursors silently skip a damaged block, so their users have to check for it. */
  #damageStore(member: SimMember, count: typeof inStore | typeof inTable): void {
    const { ordered } = member.machine;
    const records = [...ordered.records()];
    if (records.length === 0) return;
    const { directory, key } = this.random.pick(records);
    const isDamaged =
      count === inStore
        ? ordered.flipBit(directory, key, this.random.nextInt(2 ** 16))
        : ordered.damageBlock(directory, key, 1 + this.random.nextInt(blockRecordsMax));
    if (isDamaged) this.#damage(member, count);
  }

  #damage(member: SimMember, count: string): void {
    const { name, machine } = member;
    this.world.counts.add(count);
    this.world.note(`${count} ${name}`);
    machine.healable = [inStore, inTable, inHistory].includes(count);
    this.world.damaged(member);
    this.#inspectLater(name, machine);
  }

  #misdirectLater(member: SimMember): void {
    const { machine } = member;
    const { incarnation } = machine;
    const plan: Plan = {
      point: this.random.pick(['wal.write', 'wal.write', 'history.write']),
      skip: this.random.pick([0, 1, 5]),
      strike: misdirect,
      // A replaced disk belongs to a different member.
      stillDue: () => machine.incarnation === incarnation && !machine.damaged,
      fired: () => {
        this.#waiting.delete(plan);
        this.#damage(member, misdirected);
        if (plan.point === 'wal.write') machine.untraceable = traceSyncs;
      },
    };
    this.#waiting.set(plan, { machine, id: this.world.atlas.lose(member) });
    machine.plannedFaults.plan(plan);
    this.world.time.schedule(waitMs, () => this.#cancel(plan));
  }

  #cancel(plan: Plan): void {
    const waiting = this.#waiting.get(plan);
    if (waiting === undefined) return;
    this.#waiting.delete(plan);
    if (waiting.machine.plannedFaults.cancel(plan)) this.world.atlas.spare(waiting.id);
  }

  /** Restarts the process, so that it reads its disk. Later replaces the disk if it is still damaged. */
  #inspectLater(name: string, machine: SimMachine): void {
    const { incarnation } = machine;
    const restart = (replace: boolean) => () => {
      if (this.stopped || !machine.damaged || machine.incarnation !== incarnation) return;
      this.world.die(name, this.random.chance(0.5) ? 'power' : 'kill');
      // The process repairs healable damage itself, and may safely be killed meanwhile.
      if (replace && !machine.healable) this.#repair.replace(name);
      this.#repair.bootLater(name);
    };
    if (this.random.chance(0.7)) this.world.time.schedule(this.random.nextInt(10_000), restart(false));
    this.world.time.schedule(10_000 + this.random.nextInt(30_000), restart(true));
  }
}
