import { CoterieError, invariant } from '@coterie/errors';
import type { Random } from '@coterie/raft';
import { SimulatedStop } from '@coterie/wal/testing';
import { completion } from '../completion.js';
import { closedError } from '../store-errors.js';
import { damagedBlock, ModelContents, read, unreadable, type Change, type Tree } from './model-contents.js';
import { compactionBytes } from '../level/files/compaction-space.js';
import { ModelFaults, type OrderedSaboteur } from './model-faults.js';
import type {
  OrderedBatch,
  OrderedCursor,
  OrderedEntry,
  OrderedRange,
  OrderedSnapshot,
  OrderedStore,
  OrderedStores,
} from './ordered-store.js';
import { SnapshotFence } from './snapshot-fence.js';
import { CheckedCursor, type PageReader } from './checked-cursor.js';

/** Runs a completion later; a simulator chooses when. Completions of different calls may run in any order. */
export type Complete = (fn: () => void) => void;

/**
 * In-memory {@link OrderedStores}, for members without a disk and as the simulator's model of LevelDB.
 *
 * It models LevelDB's worst case. A write is visible before it is acknowledged. A crash loses any subset of the
 * unsynced batches, not only a suffix, because LevelDB skips a damaged log record and continues. It asserts the rule of
 * {@link SnapshotFence}, on which LevelDB's correctness depends.
 */
export class ModelOrderedStores implements OrderedStores {
  readonly #complete: Complete;
  readonly #faults: ModelFaults;
  readonly #contents = new Map<string, ModelContents>();
  readonly #open = new Set<ModelOrderedStore>();

  /** @param random chooses the bit that an injected fault flips; default: the first */
  constructor(complete: Complete, random: Random = { nextInt: () => 0 }) {
    this.#complete = complete;
    this.#faults = new ModelFaults(random);
  }

  /** @see OrderedSaboteur */
  set saboteur(saboteur: OrderedSaboteur | undefined) {
    this.#faults.saboteur = saboteur;
  }

  /** Copies the currently visible contents of other stores into these empty ones. */
  copyFrom(other: ModelOrderedStores): void {
    for (const [directory, contents] of other.#contents)
      this.#contents.set(directory, new ModelContents(contents.tree.clone()));
  }

  async open(directory: string): Promise<OrderedStore> {
    return this.#faults.run('open', () => this.#openStore(directory));
  }

  async destroy(directory: string): Promise<void> {
    this.#faults.run('destroy', () => {
      for (const [path, { inUse }] of this.#contents) {
        if (path !== directory && !path.startsWith(`${directory}/`)) continue;
        invariant(!inUse, 'a store is closed before it is removed', { path });
        this.#contents.delete(path);
      }
    });
  }

  #openStore(directory: string): OrderedStore {
    const contents = this.#contents.get(directory) ?? new ModelContents();
    if (contents.inUse) {
      throw new CoterieError('ERR_DATA_DIR_IN_USE', { message: `the store in ${directory} is open already` });
    }
    this.#contents.set(directory, contents);
    contents.inUse = true;
    const store = new ModelOrderedStore(contents, this.#faults, this.#complete, () => this.#open.delete(store));
    this.#open.add(store);
    return store;
  }

  /** Every record of every store: its directory and its key. */
  *records(): Generator<{ readonly directory: string; readonly key: string }> {
    for (const [directory, { tree }] of this.#contents) {
      for (const key of tree.keys() as Iterable<string>) yield { directory, key };
    }
  }

  /** Power is lost: open stores never answer again. @param survives drawn for each batch that was not synced */
  crash(survives: () => boolean): void {
    for (const store of this.#open) store.die(survives);
    this.#open.clear();
    for (const contents of this.#contents.values()) contents.crash(survives);
  }

  /** The process dies; what it has written stays. */
  kill(): void {
    this.crash(() => true);
  }

  /** Damages one bit of a stored value. @returns false when there is no such record */
  flipBit(directory: string, key: string, bit: number): boolean {
    return this.#contents.get(directory)?.flipBit(key, bit) ?? false;
  }

  /**
   * Damages the table block with these records. Reading them fails, and a cursor silently skips them until it is
   * checked.
   *
   * @param first the block's first key
   * @returns false if there are no records from that key on
   */
  damageBlock(directory: string, first: string, records: number): boolean {
    return this.#contents.get(directory)?.damageBlock(first, records) ?? false;
  }
}

class ModelSnapshot implements OrderedSnapshot {
  #release: (() => void) | undefined;

  constructor(
    readonly tree: Tree,
    release: () => void,
  ) {
    this.#release = release;
  }

  release(): void {
    this.#release?.();
    this.#release = undefined;
  }
}

class ModelOrderedStore implements OrderedStore {
  readonly #contents: ModelContents;
  readonly #faults: ModelFaults;
  readonly #schedule: Complete;
  readonly #gone: () => void;
  /** Submitted writes that have not taken effect yet. */
  readonly #underWay = new Set<readonly Change[]>();
  readonly #fence = new SnapshotFence();
  /** For each read in progress, how many batches its snapshot sees. Kept apart from the fence, to check it. */
  readonly #reads = new Set<{ readonly batches: number }>();
  #batches = 0;
  #state: 'open' | 'closed' | 'dead' = 'open';
  /** After a failed write LevelDB refuses all later ones, because the state of its log is unknown. */
  #broken: Error | undefined;

  constructor(contents: ModelContents, faults: ModelFaults, schedule: Complete, gone: () => void) {
    this.#contents = contents;
    this.#faults = faults;
    this.#schedule = schedule;
    this.#gone = gone;
  }

  snapshot(): OrderedSnapshot {
    this.#check();
    return new ModelSnapshot(this.#contents.tree.clone(), this.#fence.explicit());
  }

  getSync(key: string, snapshot: OrderedSnapshot | undefined): Uint8Array | undefined {
    this.#check();
    return this.#faults.shown([read(this.#tree(snapshot), key)])[0];
  }

  getMany(
    keys: readonly string[],
    snapshot: OrderedSnapshot | undefined,
    done: (error: Error | undefined, values: readonly (Uint8Array | undefined)[]) => void,
  ): void {
    // As LevelDB does: without a snapshot the contents at the time of the call.
    const tree = this.#state === 'open' ? this.#tree(snapshot).clone() : undefined;
    const released = this.#beginRead();
    this.#later((fault) => {
      released();
      if (fault !== undefined || tree === undefined) {
        done(fault ?? closedError(), []);
        return;
      }
      this.#read(
        () => this.#faults.shown(keys.map((key) => read(tree, key))),
        (error, values) => done(error, values ?? []),
      );
    });
  }

  iterate(range: OrderedRange): OrderedCursor {
    return new CheckedCursor(range, (rest) => this.#pageReader(rest));
  }

  /** Registers the implicit snapshot of a read. @returns its release */
  #beginRead(): () => void {
    const read = { batches: this.#batches };
    const released = this.#fence.read();
    this.#reads.add(read);
    return () => {
      this.#reads.delete(read);
      released();
    };
  }

  #pageReader(rest: OrderedRange): PageReader {
    const tree = this.#state === 'open' ? this.#tree(rest.snapshot).clone() : undefined;
    let [whole, ended] = [true, false];
    return {
      read: () =>
        completion((done) => {
          this.#later((fault) => {
            if (fault !== undefined || tree === undefined) {
              done(fault ?? closedError());
              return;
            }
            this.#read(() => {
              const found = pageOf(tree, rest);
              ({ whole, ended } = found);
              if (found.ended && !whole) throw damagedBlock();
              return this.#shownPage(found.page);
            }, done);
          });
        }),
      check: async () => {
        if (!whole) throw damagedBlock();
        return ended;
      },
      close: this.#beginRead(),
    };
  }

  batch(): OrderedBatch {
    this.#check();
    let changes: Change[] = [];
    return {
      put: (key, value) => changes.push([key, Uint8Array.from(value)]),
      delete: (key) => changes.push([key, undefined]),
      write: ({ sync }, done) => {
        this.#fence.assertNoExplicit();
        const given = changes;
        changes = [];
        this.#write(given, sync, done);
      },
      discard: () => {
        changes = [];
      },
    };
  }

  /** As in LevelDB, a compaction may rewrite all of a small store. */
  mergeBytes(): Promise<number> {
    return new Promise((resolve) => {
      this.#later((fault) => {
        let bytes = 0;
        if (fault === undefined) {
          this.#contents.tree.forRange('\0', '\u00ff', false, (key: string, value: Uint8Array) => {
            bytes += key.length + value.length;
          });
        }
        resolve(fault === undefined ? Math.min(bytes, compactionBytes) : Infinity);
      });
    });
  }

  close(done: (error: Error | undefined) => void): void {
    if (this.#state === 'open') {
      this.#state = 'closed';
      this.#gone();
    }
    const finish = (): void => {
      if (this.#state === 'dead') return;
      // Writes that were given before are waited for, as LevelDB does.
      if (this.#underWay.size > 0) {
        this.#schedule(finish);
        return;
      }
      this.#contents.inUse = false;
      done(undefined);
    };
    this.#schedule(finish);
  }

  die(survives: () => boolean): void {
    this.#state = 'dead';
    for (const changes of this.#underWay) if (survives()) this.#contents.write(changes);
    this.#underWay.clear();
  }

  #write(changes: readonly Change[], sync: boolean, done: (error: Error | undefined) => void): void {
    if (this.#state !== 'open') {
      this.#schedule(() => done(closedError()));
      return;
    }
    this.#underWay.add(changes);
    this.#fence.write((finished) => {
      this.#apply(changes, sync, (error) => {
        finished();
        done(error);
      });
    });
  }

  #apply(changes: readonly Change[], sync: boolean, done: (error: Error | undefined) => void): void {
    this.#schedule(() => {
      if (this.#state === 'dead') return;
      const stale = [...this.#reads].filter(({ batches }) => batches < this.#batches).length;
      invariant(stale === 0, 'every live snapshot sees all earlier batches when a batch is written', { stale });
      this.#batches++;
      const batch = this.#attempt('write', done, () => {
        this.#underWay.delete(changes);
        return this.#contents.write(changes);
      });
      this.#underWay.delete(changes);
      if (batch === undefined) return;
      this.#schedule(() => {
        if (this.#state === 'dead') return;
        const synced = !sync || this.#attempt('sync', done, () => this.#contents.sync(batch));
        if (synced !== undefined) done(undefined);
      });
    });
  }

  /** Runs one step of a write. @returns undefined if the process died, or if it failed and `done` was called */
  #attempt<T extends object>(
    step: 'write' | 'sync',
    done: (error: Error | undefined) => void,
    act: () => T,
  ): T | undefined {
    try {
      if (this.#broken !== undefined) throw this.#broken;
      return this.#faults.run(step, act);
    } catch (error) {
      if (error instanceof SimulatedStop) return undefined;
      this.#broken = error as Error;
      done(this.#broken);
      return undefined;
    }
  }

  #read<T>(find: () => T, done: (error: Error | undefined, found?: T) => void): void {
    let found: T;
    try {
      found = find();
    } catch (error) {
      if (!(error instanceof SimulatedStop)) done(error as Error);
      return;
    }
    done(undefined, found);
  }

  #shownPage(page: OrderedEntry[]): readonly OrderedEntry[] {
    if (!this.#faults.active) return page;
    const values = this.#faults.shown(page.map(([, value]) => value));
    return page.map(([key], at) => [key, values[at] as Uint8Array]);
  }

  #later(done: (fault: Error | undefined) => void): void {
    this.#schedule(() => {
      if (this.#state === 'dead') return;
      done(this.#state === 'open' ? undefined : closedError());
    });
  }

  #tree(snapshot: OrderedSnapshot | undefined): Tree {
    if (snapshot === undefined) return this.#contents.tree;
    invariant(snapshot instanceof ModelSnapshot, 'a snapshot is used only with the store that took it');
    return snapshot.tree;
  }

  #check(): void {
    if (this.#state !== 'open') throw closedError();
  }
}

interface FoundPage {
  readonly page: OrderedEntry[];
  /** The range has no more records. */
  readonly ended: boolean;
  /** No damaged block was left out. */
  readonly whole: boolean;
}

function pageOf(tree: Tree, { start, end, reverse, pageBytes, pageRecords = Infinity }: OrderedRange): FoundPage {
  const page: OrderedEntry[] = [];
  const walk = reverse ? tree.entriesReversed(end, undefined, true) : tree.entries(start);
  let bytes = 0;
  let whole = true;
  for (const [key, value] of walk as Iterable<[string, Uint8Array]>) {
    if (reverse ? key < start : key >= end) break;
    if (value === unreadable) {
      whole = false;
      continue;
    }
    page.push([key, value]);
    bytes += key.length + value.length;
    if (bytes >= pageBytes || page.length >= pageRecords) return { page, ended: false, whole };
  }
  return { page, ended: true, whole };
}
