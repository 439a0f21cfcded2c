import { CoterieError, hasCode, InvariantError } from '@coterie/errors';
import type { Condemned, DataDirPorts, MachineClocks } from '@coterie/mvcc/parts';
import type { Store } from '@coterie/store';
import { InlineWalRunner, type WalRunner } from '@coterie/wal';
import { ModelOrderedStores, MemoryDisk, SimulatedStop } from '@coterie/mvcc/testing';
import type { NodeId } from '@coterie/raft';
import type { ProcessTime, SeededRandom, VirtualTime } from '@coterie/raft/testing';
import { type Identity, type MemberLog, type PeerStorage, PortStorage } from '@coterie/peer/parts';
import { DiskLatency } from './disk-latency.js';
import { misreading, type Misread } from './misreading.js';
import { diskPoint, PlannedFaults } from './planned-faults.js';
import { failingLog, failingStore, type Pass } from './sim-failpoints.js';
import { through } from './through.js';

/** How long the parts of a commit take on a healthy disk, in ms. */
const logMs = { write: 0.05, sync: 0.4, maintain: 1 } as const;
/** The same for one operation of store or history. */
const storeMs = 0.3;
const outliers = { share: 0.2, slowness: 20 } as const;

/** How long a struggling disk may take for one write or sync without an error, in ms. */
const longStallMs = 5000;

/** A copy of a machine's disks, like a virtual machine's snapshot or a copied volume. */
export interface DiskCopy {
  readonly disk: MemoryDisk;
  readonly ordered: ModelOrderedStores;
  /** The machine's `incarnation` when the copy was made. */
  readonly incarnation: number;
  readonly identity: Identity | undefined;
}

/** One simulated computer's disks. They outlive the processes that run on it. */
export class SimMachine {
  readonly time: VirtualTime;
  readonly random: SeededRandom;
  disk: MemoryDisk;
  ordered: ModelOrderedStores;
  /** Counts the disks this machine has had. */
  incarnation = 0;
  /** The identity that was last saved on this disk. */
  identity: Identity | undefined;
  /** They survive restarts and disk replacements. */
  readonly plannedFaults = new PlannedFaults(() => this.#wire());
  /** The disk is corrupted, so a process may refuse it with ERR_CORRUPT. */
  damaged = false;
  /** Only the store is damaged, which the process can rebuild by itself. */
  healable = false;
  /**
   * The disks were rolled back, and may hold less than their member promised. `reset` once the member has given up its
   * id because of that.
   */
  setBack: 'unnoticed' | 'reset' | undefined;
  /** An operation of this process failed or was corrupted, so it may stop with that kind of error. */
  readonly allowedErrors = { storage: false, corrupt: false };
  /**
   * Log syncs still needed before damage is detectable. Until later records reveal it, the gap left by a misdirected
   * write looks like the end of the log.
   */
  untraceable = 0;
  /** Operations of the log that took {@link longStallMs} or more. */
  longStalls = 0;
  /** Pages of the log that a leader has read back for others. */
  pagesRead = 0;
  /** The pages in which it found damage. */
  pagesRefused = 0;
  /** Chooses which bit of a log read to flip, if any. */
  misread: ((bits: number) => Misread | undefined) | undefined;
  /** Operations of store and history that have ended. */
  storeOperations = 0;
  /** Some operations of the ordered store are outliers, which take much longer. */
  unevenStore = false;
  /** If the world has anchors: whether the next process keeps one. */
  keepsAnchor = true;
  #bootedAtMs = 0;
  readonly #logDisk: DiskLatency;
  readonly #storeDisk: DiskLatency;
  #lostBefore = 0;

  constructor(time: VirtualTime, random: SeededRandom) {
    this.time = time;
    this.random = random;
    this.#logDisk = new DiskLatency(time);
    this.#storeDisk = new DiskLatency(time);
    this.disk = this.#newDisk();
    this.ordered = this.#newOrdered();
  }

  /** The latency factor of the log's operations. */
  get slowness(): number {
    return this.#logDisk.slowness;
  }

  set slowness(slowness: number) {
    this.#logDisk.slowness = slowness;
  }

  /** The same for store and history. It is separate, to test that a fast checkpoint waits for a slow log. */
  get storeSlowness(): number {
    return this.#storeDisk.slowness;
  }

  set storeSlowness(slowness: number) {
    this.#storeDisk.slowness = slowness;
  }

  get lostSectors(): number {
    return this.#lostBefore + this.disk.counters.lostSectors;
  }

  reboot(): void {
    this.#bootedAtMs = this.time.now;
  }

  /** The clocks that outlast a process with this wall clock. */
  clocks(wallMs: () => number): MachineClocks {
    const read = (): ReturnType<MachineClocks['read']> => ({
      wallMs: wallMs(),
      uptimeMs: this.time.now - this.#bootedAtMs,
      bootId: String(this.#bootedAtMs),
    });
    return { wallMs, read };
  }

  booted(): void {
    this.allowedErrors.storage = this.disk.capacityBytes !== Infinity;
    this.allowedErrors.corrupt = false;
  }

  /** Whether a disk fault explains why a process stopped with this error. It never explains a broken invariant. */
  explains(error: Error): boolean {
    for (let cause: unknown = error; cause instanceof Error; cause = cause.cause) {
      if (cause instanceof InvariantError) return false;
    }
    const code = error instanceof CoterieError ? error.code : undefined;
    if (code === 'ERR_CORRUPT') return this.damaged || this.allowedErrors.corrupt;
    return this.allowedErrors.storage && (code === 'ERR_STORAGE' || code === 'ERR_NO_SPACE');
  }

  /**
   * Runs a failpoint, at which a plan may kill the process. The rest of a dead process's call stack has no effect,
   * because its disks, network and timers are gone.
   */
  readonly pass: Pass = (point, act) => {
    const strike = this.plannedFaults.idle ? undefined : this.plannedFaults.strike(point);
    if (strike?.kind !== 'stop') return act();
    if (strike.when === 'before') strike.struck();
    const result = act();
    if (strike.when !== 'before') strike.struck();
    return result;
  };

  /** After `kill` the page cache survives. A power loss takes a random subset of the unsynced writes. */
  stop(how: 'kill' | 'power' | 'wipe'): void {
    if (how === 'wipe' || this.untraceable > 0) this.wipe();
    else if (how === 'kill') {
      this.disk.kill();
      this.ordered.kill();
    } else {
      this.reboot();
      this.disk.crash();
      this.ordered.crash(() => this.random.chance(0.5));
    }
  }

  /** A new, empty disk. */
  wipe(): void {
    this.disk.kill();
    this.ordered.kill();
    this.#lostBefore = this.lostSectors;
    this.incarnation++;
    this.identity = undefined;
    this.damaged = this.healable = false;
    this.setBack = undefined;
    this.untraceable = 0;
    this.disk = this.#newDisk();
    this.ordered = this.#newOrdered();
    this.#wire();
  }

  copyDisks(): DiskCopy {
    const { incarnation, identity } = this;
    const copy = { disk: this.#newDisk(), ordered: this.#newOrdered(), incarnation, identity };
    copy.disk.copyFrom(this.disk);
    copy.ordered.copyFrom(this.ordered);
    return copy;
  }

  /** Restores a copy of the disks on a stopped machine. */
  rollBack({ disk, ordered, identity }: DiskCopy): void {
    this.identity = identity;
    this.#lostBefore = this.lostSectors;
    this.setBack = 'unnoticed';
    this.disk = disk;
    this.ordered = ordered;
    this.#wire();
  }

  /** The member gives up its id and starts a new log. @returns whether a rollback explains it */
  resetIdentity(): boolean {
    const explained = this.setBack === 'unnoticed';
    this.setBack = 'reset';
    return explained;
  }

  /** The previous member's log is erased, so later writes belong to a new member. */
  logErased(): void {
    if (this.setBack !== 'reset') return;
    this.setBack = undefined;
    this.incarnation++;
  }

  /** Draws the latency of one step of the log. */
  logLatency(step: keyof typeof logMs): number {
    return logMs[step] * this.slowness * (0.5 + this.random.next());
  }

  /** Calls `fn` after `ms`, or sooner if the log's disk is repaired meanwhile. */
  afterLog(ms: number, fn: () => void): void {
    const begun = this.time.now;
    this.#logDisk.schedule(ms, () => {
      if (this.time.now - begun >= longStallMs) this.longStalls++;
      fn();
    });
  }

  #afterStore(ms: number, fn: () => void): void {
    this.#storeDisk.schedule(ms, () => {
      this.storeOperations++;
      fn();
    });
  }

  #storeLatency(): number {
    return storeMs * this.storeSlowness * (0.5 + this.random.next());
  }

  #wire(): void {
    const { plannedFaults } = this;
    if (plannedFaults.idle && this.untraceable === 0) {
      this.disk.saboteur = this.ordered.saboteur = undefined;
      return;
    }
    this.disk.saboteur = (operation, path) => {
      const point = diskPoint(operation, path);
      if (point === 'wal.datasync' && this.untraceable > 0) this.untraceable--;
      return plannedFaults.strike(point);
    };
    this.ordered.saboteur = (operation) => plannedFaults.strike(`kv.${operation}`);
  }

  #newDisk(): MemoryDisk {
    return new MemoryDisk({
      random: this.random,
      schedule: (ms, fn) => this.#afterStore(ms, fn),
      latencyMs: () => this.#storeLatency(),
      ignoreCase: true,
    });
  }

  #newOrdered(): ModelOrderedStores {
    const factor = (): number => (this.unevenStore && this.random.chance(outliers.share) ? outliers.slowness : 1);
    return new ModelOrderedStores((fn) => this.#afterStore(this.#storeLatency() * factor(), fn), this.random);
  }
}

interface Process {
  readonly process: ProcessTime;
  readonly dead: () => boolean;
  readonly limits: Readonly<Record<'checkpointBytes' | 'checkpointBatchBytes' | 'segmentBytes', number>>;
  /** Without them, the process keeps no anchor. */
  readonly clocks: MachineClocks | undefined;
  /** Wraps every log that is opened. */
  watchLog(log: MemberLog, identity: Identity): MemberLog;
  logErased(): void;
  /** The member gives up its id. */
  identityReset(id: NodeId): void;
  /** The process has discarded its stored state as damaged. */
  condemned(reason: string): void;
  rebuilt(): void;
  /** A checkpoint of the state at this index is durable. */
  checkpointed(index: number): void;
}

/** One process's storage: the production code over simulated files, which fails once the process is dead. */
export function simStorage(machine: SimMachine, process: Process): { readonly storage: PeerStorage; abandon(): void } {
  const { ports, abandon } = simPorts(machine, process);
  const { clocks } = process;
  return { storage: new WatchedStorage({ ...ports, ...(clocks && { clocks }) }, machine, process), abandon };
}

/** The ports below {@link simStorage}. The offline tools use them directly. */
export function simPorts(
  machine: SimMachine,
  process: Pick<Process, 'process' | 'dead' | 'limits'>,
): { readonly ports: DataDirPorts; readonly abandon: () => void } {
  const { dead, limits } = process;
  const { turns } = process.process;
  const runners: InlineWalRunner[] = [];
  // A dead process's promise chain may run for a few more steps, which must not affect its successor's disk.
  const files = whileAlive(machine.disk.files, dead);
  const newRunner = (): WalRunner => {
    const later = (ms: number, fn: () => void): void => machine.afterLog(ms, () => (dead() ? undefined : fn()));
    const fs = misreading(files, (bits) => machine.misread?.(bits));
    const runner = new InlineWalRunner({ fs, schedule: later, latencyMs: (step) => machine.logLatency(step) });
    runners.push(runner);
    return whileRunning(runner, machine, process.process);
  };
  const ports: DataDirPorts = {
    dir: 'data',
    files,
    background: whileAlive(machine.disk.background, dead),
    ordered: whileAlive(machine.ordered, dead),
    newRunner,
    defer: (fn) => turns.defer(fn),
    segmentBytes: limits.segmentBytes,
    storeLimits: { ...limits, sliceRecords: 16, sliceBytes: 4096, recentBytes: 4096, cacheBytes: 6144 },
  };
  return { ports, abandon: () => runners.forEach((runner) => runner.abandon()) };
}

/** The log's thread keeps running while its process is paused, and its reports wait. */
function whileRunning(runner: InlineWalRunner, machine: SimMachine, process: ProcessTime): WalRunner {
  return through<WalRunner>(runner, {
    start: (init, host) =>
      runner.start(init, {
        completed: (batches) => process.run(() => host.completed(batches)),
        failed: (error) => process.run(() => host.failed(error)),
      }),
    read: (from, maxBytes, done) =>
      runner.read(from, maxBytes, (error, page) => {
        if (page !== undefined) machine.pagesRead++;
        if (hasCode(error, 'ERR_CORRUPT')) machine.pagesRefused++;
        process.run(() => done(error, page));
      }),
  });
}

class WatchedStorage extends PortStorage {
  readonly #machine: SimMachine;
  readonly #process: Process;
  /** The member whose log is open. */
  #member: NodeId | undefined;

  constructor(ports: DataDirPorts, machine: SimMachine, process: Process) {
    super(ports);
    this.#machine = machine;
    this.#process = process;
  }

  override saveIdentity(identity: Identity): void {
    if (identity.memberId === undefined) {
      super.saveIdentity(identity);
      if (this.#member !== undefined && !this.#process.dead()) this.#process.identityReset(this.#member);
      this.#member = undefined;
    } else this.#machine.pass('member.identity', () => super.saveIdentity(identity));
    this.#machine.identity = identity;
  }

  override openLog(identity: Identity): MemberLog {
    const { pass } = this.#machine;
    const log = pass('log.open', () => super.openLog(identity));
    this.#member = identity.memberId;
    return this.#process.watchLog(failingLog(log, pass), identity);
  }

  override openStore(minAppliedIndex: number): Promise<Store> {
    const { pass } = this.#machine;
    return pass('store.open', () => super.openStore(minAppliedIndex)).then((store) =>
      failingStore(store, pass, (index) => this.#process.checkpointed(index)),
    );
  }

  override condemnStore(why: Condemned): void {
    // A rebuild that an earlier process began rewrites its marker with the original reason.
    if (this.condemned() === undefined) this.#process.condemned(why.reason);
    this.#machine.pass('rebuild.condemn', () => super.condemnStore(why));
  }

  override discardStore(): Promise<void> {
    return this.#machine.pass('rebuild.discard', () => super.discardStore());
  }

  override storeRebuilt(): void {
    const condemned = this.condemned() !== undefined;
    this.#machine.pass('rebuild.end', () => super.storeRebuilt());
    if (condemned && !this.#process.dead()) this.#process.rebuilt();
  }

  override async erase(): Promise<void> {
    if (!this.#process.dead()) this.#machine.logErased();
    this.#process.logErased();
    await this.#machine.pass('member.erase', () => super.erase());
  }
}

function whileAlive<T extends object>(port: T, dead: () => boolean): T {
  return new Proxy(port, {
    get: (target, name) => {
      const member: unknown = Reflect.get(target, name);
      if (typeof member !== 'function') return member;
      return (...args: unknown[]): unknown => {
        if (dead()) throw new SimulatedStop('the process is dead');
        return (member as (...args: unknown[]) => unknown).apply(target, args);
      };
    },
  });
}
