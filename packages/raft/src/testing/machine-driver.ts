import assert from 'node:assert/strict';
import type { Index, SnapshotMeta, Term } from '../core/messages.js';
import type { SnapshotSink, SnapshotSource, SnapshotStore } from '../ports/snapshot-store.js';
import type { ClusterState, CommittedEntry, StateMachine } from '../ports/state-machine.js';
import { needs } from './suite.js';
import { pause, settles, until } from './transport-ends.js';

/** An opened state machine and its snapshot store, which may be the same object. */
export interface OpenedMachine<M extends StateMachine = StateMachine> {
  readonly machine: M;
  readonly snapshots: SnapshotStore;
}

/** A storage location that keeps a state machine across restarts. */
export interface MachinePlace<M extends StateMachine = StateMachine> {
  /**
   * Opens the state machine as after a restart. The previous one has been closed or has crashed.
   *
   * @param logStart the start of the accompanying log: `load().start.index`
   */
  open(logStart: Index): Promise<OpenedMachine<M>>;
  /**
   * Simulates a crash: data that is not durable is lost, and the open machine stops all work. Without it, the crash
   * tests are skipped.
   */
  crash?(): Promise<void>;
  /** Cleans up when the location is no longer needed. */
  dispose?(): Promise<void>;
}

/** The adapter through which the state machine and snapshot suites test your implementation. */
export interface MachineMaker<M extends StateMachine = StateMachine> {
  /**
   * Creates a new, empty storage location. A small checkpoint interval (tens of entries) keeps the suite fast. It fails
   * after 5,000 entries without a checkpoint.
   */
  place(): Promise<MachinePlace<M>>;
  /**
   * Returns the commands of one entry, deterministically. Every entry must change the state, in a way that depends on
   * the order of the commands.
   *
   * @param nth the entry's position among entries with commands, starting at 0
   * @param index the entry's log index
   */
  commands(nth: number, index: Index): readonly Uint8Array[];
  /** Returns the whole state as of the last applied entry. Two strings must be equal exactly when the states are. */
  stateOf(machine: M): Promise<string>;
}

/** Entries without a checkpoint before the suite gives up. */
const entriesUntilCheckpointMax = 5_000;
/** The suite fails after preparing one entry this many times. */
const preparesMax = 1_000;
/** Once per period, an entry changes the membership, and the one before it starts a term. */
const period = 25;

/** The log that the suites apply, the same for every machine and test. */
export const logOf = {
  term: (index: Index): Term => 1 + Math.floor((index + 1) / period),
  cluster(index: Index): ClusterState | undefined {
    if (index !== 1 && index % period !== 0) return undefined;
    const learners = index === 1 ? [] : [index];
    return {
      conf: { voters: [1, 2, 3], votersOutgoing: [], learners, learnersNext: [], autoLeave: false },
      members: [1, 2, 3, ...learners].map((id) => ({ id, data: Uint8Array.of(id & 255, 7, index & 255) })),
    };
  },
  /** The cluster state at an index. */
  clusterAt(index: Index): ClusterState {
    let at = index;
    while (logOf.cluster(at) === undefined) at--;
    return logOf.cluster(at)!;
  },
  isEmpty: (index: Index): boolean => index % period === period - 1,
  stampMs: (index: Index): number => 1_000 + 10 * index,
  /** Log time as of an entry: the stamp of the last one with commands. */
  logTimeMs(index: Index): number {
    for (let at = index; at > 1; at--)
      if (!logOf.isEmpty(at) && logOf.cluster(at) === undefined) return logOf.stampMs(at);
    return 0;
  },
  /** The number of entries with commands before an index. */
  nth(index: Index): number {
    let count = 0;
    for (let at = 2; at < index; at++) if (!logOf.isEmpty(at) && logOf.cluster(at) === undefined) count++;
    return count;
  },
};

/** Drives one machine across restarts like a real driver, and checks when it calls back. */
export class MachineDriver<M extends StateMachine> {
  readonly maker: MachineMaker<M>;
  /** Reported since the last restart, in order. */
  checkpoints: { readonly index: Index; readonly term: Term }[] = [];
  readonly failures: Error[] = [];
  readonly #faults: string[] = [];
  machine!: M;
  snapshots!: SnapshotStore;
  /** The index up to which the local log is durable. */
  durable: Index = 0;
  readonly #place: MachinePlace<M>;
  #inside = false;
  #generation = 0;
  #open = false;

  private constructor(maker: MachineMaker<M>, place: MachinePlace<M>) {
    this.maker = maker;
    this.#place = place;
  }

  static async start<M extends StateMachine>(maker: MachineMaker<M>): Promise<MachineDriver<M>> {
    const driver = new MachineDriver(maker, await maker.place());
    await driver.open(0);
    return driver;
  }

  get index(): Index {
    return this.machine.applied().index;
  }

  /** @throws Skipped */
  needsCrash(): void {
    needs(this.#place.crash !== undefined, 'the place offers no crash');
  }

  /** @throws Error for the first contract violation in the machine's callbacks */
  assertCallbacks(): void {
    assert.equal(this.#faults[0], undefined);
  }

  /** Records a violation. Throwing would throw into the machine. */
  #check(holds: boolean, what: string): void {
    if (!holds) this.#faults.push(what);
  }

  /** Runs a call into the machine, during which it must not call back. */
  call<T>(run: () => T): T {
    this.#inside = true;
    try {
      return run();
    } finally {
      this.#inside = false;
    }
  }

  async open(logStart: Index): Promise<void> {
    const generation = ++this.#generation;
    const { machine, snapshots } = await settles('open', this.#place.open(logStart));
    this.machine = machine;
    this.snapshots = snapshots;
    this.#open = true;
    this.checkpoints = [];
    const checkCallback = (): void => {
      this.#check(!this.#inside, 'the host is not called from inside prepare, apply or installSnapshot');
      this.#check(generation === this.#generation, 'the host hears nothing after close');
    };
    machine.attach({
      checkpointed: (at) => {
        checkCallback();
        this.#check(at.index <= this.durable, `a checkpoint at ${at.index} is not ahead of the log at ${this.durable}`);
        this.checkpoints.push(at);
      },
      failed: (error) => {
        checkCallback();
        this.failures.push(error);
      },
    });
    machine.logDurable(this.durable);
  }

  async close(): Promise<void> {
    if (!this.#open) return;
    this.#open = false;
    await settles('close', this.machine.close());
    this.#generation++;
  }

  async restart(how: 'close' | 'crash', logStart: Index = 0): Promise<void> {
    if (how === 'crash') {
      this.#generation++;
      this.#open = false;
      await this.#place.crash!();
    } else {
      await this.close();
    }
    await this.open(logStart);
  }

  async dispose(): Promise<void> {
    await this.close();
    await this.#place.dispose?.();
  }

  /** Applies entries up to an index. @param durable whether the local log keeps up */
  async advance(to: Index, durable = true): Promise<void> {
    for (let index = this.index + 1; index <= to; index++) {
      await this.#apply(index);
      if (durable) this.logDurable(index);
      if (index % 16 === 0) await pause(0);
    }
    assert.deepEqual(this.failures, [], 'the machine does not fail');
  }

  logDurable(index: Index): void {
    this.durable = index;
    this.machine.logDurable(index);
  }

  /** Applies entries until the next checkpoint is reported. */
  async checkpoint(): Promise<{ readonly index: Index; readonly term: Term }> {
    const before = this.checkpoints.length;
    for (let spent = 0; this.checkpoints.length === before; spent += 10) {
      assert.ok(spent < entriesUntilCheckpointMax, `there is a checkpoint after ${entriesUntilCheckpointMax} entries`);
      await this.advance(this.index + 10);
      await pause(1);
    }
    return this.checkpoints.at(-1)!;
  }

  state(): Promise<string> {
    return this.maker.stateOf(this.machine);
  }

  entry(index: Index): CommittedEntry {
    const term = logOf.term(index);
    if (logOf.isEmpty(index)) return { index, term, stampMs: 0, wallMs: 0, commands: [] };
    const commands = this.maker.commands(logOf.nth(index), index);
    return { index, term, stampMs: logOf.stampMs(index), wallMs: 1_700_000_000_000 + index, commands };
  }

  /** Calls `prepare` until the machine is ready. */
  async prepare(entry: CommittedEntry): Promise<void> {
    for (let asked = 0; asked < preparesMax; asked++) {
      let calls = 0;
      const ready = (): void => {
        this.#check(!this.#inside, 'ready is not called from inside prepare');
        calls++;
      };
      if (this.call(() => this.machine.prepare(entry, ready))) {
        assert.equal(calls, 0, 'an entry that is ready at once is not announced as well');
        return;
      }
      await until(`entry ${entry.index} is prepared`, () => calls > 0);
      assert.equal(calls, 1, 'ready is called once');
    }
    assert.fail(`entry ${entry.index} is not ready after ${preparesMax} loads`);
  }

  async #apply(index: Index): Promise<void> {
    const cluster = logOf.cluster(index);
    if (cluster !== undefined) {
      this.call(() => this.machine.applyCluster({ index, term: logOf.term(index) }, cluster));
      return;
    }
    const entry = this.entry(index);
    await this.prepare(entry);
    this.call(() => this.machine.apply(entry));
  }

  // --------------------------------------------------------------------------------------------------------- snapshots

  openSnapshot(): Promise<{ readonly meta: SnapshotMeta; readonly source: SnapshotSource }> {
    return settles('openSnapshot', this.snapshots.openSnapshot());
  }

  receive(meta: SnapshotMeta): Promise<SnapshotSink> {
    return settles('receiveSnapshot', this.snapshots.receiveSnapshot(meta));
  }

  install(meta: SnapshotMeta): void {
    // Simulates the snapshot's mark, at which the log now starts.
    this.durable = meta.index;
    this.call(() => this.snapshots.installSnapshot(meta));
    this.machine.logDurable(meta.index);
  }
}

/** The machines of one test, which are disposed of together. */
export class MachineDrivers<M extends StateMachine> {
  readonly #maker: MachineMaker<M>;
  readonly #drivers: MachineDriver<M>[] = [];

  constructor(maker: MachineMaker<M>) {
    this.#maker = maker;
  }

  async start(): Promise<MachineDriver<M>> {
    const driver = await MachineDriver.start(this.#maker);
    this.#drivers.push(driver);
    return driver;
  }

  /** The state of an undisturbed machine at an index. */
  async #expectedAt(index: Index): Promise<string> {
    const driver = await this.start();
    await driver.advance(index);
    const state = await driver.state();
    await driver.dispose();
    this.#drivers.splice(this.#drivers.indexOf(driver), 1);
    return state;
  }

  /** Asserts that a machine has the state of an undisturbed one at an index. */
  async assertState(driver: MachineDriver<M>, index: Index, what: string): Promise<void> {
    assert.equal(await driver.state(), await this.#expectedAt(index), what);
  }

  assertCallbacks(): void {
    for (const driver of this.#drivers) driver.assertCallbacks();
  }

  async dispose(): Promise<void> {
    for (const driver of this.#drivers) await driver.dispose();
  }
}

/** Makes a cluster state comparable by value, whatever subclass of Uint8Array it holds. */
export function plainCluster(state: ClusterState | undefined): unknown {
  if (state === undefined) return undefined;
  return { conf: { ...state.conf }, members: state.members.map(({ id, data }) => [id, [...data]]) };
}
