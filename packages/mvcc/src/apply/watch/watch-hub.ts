import { CoterieError, hasCode } from '@coterie/errors';
import type { TurnScheduler } from '@coterie/raft';
import type { WatchRequest } from '@coterie/kv';
import type { MvccLimits } from '@coterie/kv/commands';
import type { EntryEffects } from '../state/entry-apply.js';
import type { RevisionEvents, Store } from '@coterie/store';
import { CatchUp } from '../../watch/catch-up.js';
import { fanOut } from '../../watch/fan-out.js';
import { InitialState, SharedViews } from '../../watch/initial-state.js';
import { SlicedWork, type Steps } from '../../watch/sliced-work.js';
import { Watch, type ProgressWatch, type WatchSource } from '../../watch/watch.js';
import { WatcherIndex } from './watcher-index.js';

export interface WatchHubOptions {
  readonly store: Pick<Store, 'changes' | 'recentFrom' | 'view'>;
  readonly scheduler: TurnScheduler;
  readonly limits: MvccLimits;
  readonly revision: number;
  readonly compactRevision: number;
}

/** The size of one read of earlier changes. Lagging watches share it. */
const chunkBytes = 256 * 1024;
/** The most watches that get progress from one tick. Each report is a message. */
const progressPerTick = 1_000;

/**
 * All watches of this process.
 *
 * Live watches are found by key and offered each revision when it is applied. Lagging watches read from the store, so a
 * slow or late one costs the others nothing. With very many watchers, offering takes several slices. Revisions applied
 * meanwhile stay in the store, and the hub keeps only its position.
 */
export class WatchHub implements WatchSource {
  readonly #store: WatchHubOptions['store'];
  readonly #limits: MvccLimits;
  readonly #views: SharedViews;
  readonly #work: SlicedWork;
  readonly #chunkBytes: number;
  readonly #catchUp: CatchUp<Watch>;
  readonly #watches = new Set<Watch>();
  readonly #live = new WatcherIndex<Watch>();
  /** Watches that want progress. Their next report is due at `#progressAt`. */
  readonly #progress = new Set<Watch>();
  /** Those of remote clients, with the one that has waited longest for a tick first. */
  readonly #remote = new Set<Watch>();
  /** Watches that were offered a batch since their consumers were last woken. */
  #touched = new Set<Watch>();
  #progressAt: number;
  #revision: number;
  #compactRevision: number;
  /** All live watches have been offered everything up to here. */
  #offered: number;
  #offering: number;
  #stage: 'idle' | 'offering' | 'reading' = 'idle';
  /** The read of the store that offering waits for. */
  #read: object | undefined;
  #closed = false;

  constructor(options: WatchHubOptions) {
    const { store, scheduler, limits, revision } = options;
    this.#store = store;
    this.#views = new SharedViews(() => store.view());
    this.#limits = limits;
    this.#revision = revision;
    this.#offered = revision;
    this.#offering = revision;
    this.#compactRevision = options.compactRevision;
    this.#progressAt = revision + limits.progressRevisions;
    this.#chunkBytes = Math.min(chunkBytes, limits.watchBytes);
    this.#work = new SlicedWork(scheduler, limits.watchSteps, () => this.#wake());
    this.#catchUp = new CatchUp({
      store,
      scheduler,
      work: this.#work,
      chunkBytes: this.#chunkBytes,
      revision: () => this.#revision,
      compactRevision: () => this.#compactRevision,
    });
  }

  get offering(): number {
    return this.#offering;
  }

  get idle(): boolean {
    return this.#stage === 'idle';
  }

  get compactRevision(): number {
    return this.#compactRevision;
  }

  get watchBytes(): number {
    return this.#limits.watchBytes;
  }

  get progressRevisions(): number {
    return this.#limits.progressRevisions;
  }

  get size(): number {
    return this.#watches.size;
  }

  /**
   * Registers a watch: every change after the revision of its first item, `opened`, will come.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT, ERR_TOO_MANY_OPS (ranges), ERR_OVERLOADED (watches), ERR_CLOSED.
   *   ERR_COMPACTED and ERR_WATCH_OVERFLOW come from the stream
   */
  watch(request: WatchRequest): ProgressWatch {
    this.#check(request);
    const initial = request.initial ? new InitialState(this.#views.at(this.#revision), request.ranges) : undefined;
    const next = initial === undefined ? (request.fromRevision ?? this.#revision + 1) : initial.revision + 1;
    const watch = new Watch(this, request, next, initial);
    this.#watches.add(watch);
    if (request.progress) this.#progress.add(watch);
    if (request.progress && request.remote === true) this.#remote.add(watch);
    return watch;
  }

  /** Call this after an entry is applied. */
  applied({ changes, compactRevision, raised }: EntryEffects): void {
    if (compactRevision !== undefined) {
      if (raised) this.rebind(compactRevision, compactRevision);
      else this.compacted(compactRevision);
    }
    this.publish(changes);
    if (compactRevision !== undefined && this.#stage === 'idle') this.#offerChanges([]);
  }

  /** The revisions of one applied entry, in order. */
  publish(changes: readonly RevisionEvents[]): void {
    const last = changes.at(-1);
    if (last === undefined) return;
    this.#revision = last.revision;
    // Otherwise the offering in progress will read them from the store.
    if (this.#stage === 'idle') this.#offerChanges(changes);
  }

  compacted(revision: number): void {
    this.#compactRevision = revision;
    // A quiet watch could not be resumed from its last bookmark any more, so it gets a new one.
    this.#progressAt = Math.min(this.#progressAt, revision);
  }

  /** Called about once a second. Advances the resume points of quiet remote watches, which a client may need soon. */
  tick(): void {
    for (const watch of [...this.#remote].slice(0, progressPerTick)) {
      this.#remote.delete(watch);
      this.#remote.add(watch);
      watch.progress(this.#offered);
    }
  }

  /** A snapshot replaced the state, or revisions were raised: what was skipped is offered from history. */
  rebind(revision: number, compactRevision: number): void {
    this.#revision = revision;
    this.compacted(compactRevision);
    this.#catchUp.reset();
    this.#views.reset();
    // A pending read of the replaced store may never finish. If it does, its result is ignored.
    this.#read = undefined;
    if (this.#stage !== 'offering') this.#offerBacklog();
  }

  /** Refuses new watches, and ends the open ones normally, in slices. */
  close(done: () => void): void {
    this.#closed = true;
    this.#work.add(this.#closeAll(done));
  }

  *#closeAll(done: () => void): Steps {
    for (const watch of this.#watches) {
      watch.close();
      yield 1;
    }
    done();
  }

  // ------------------------------------------------------------------------------------------------ what watches need

  wantChanges(watch: Watch): void {
    this.#catchUp.want(watch);
  }

  goLive(watch: Watch): void {
    this.#catchUp.leave(watch);
    this.#live.add(watch.request.ranges, watch);
  }

  goBehind(watch: Watch): void {
    this.#live.delete(watch.request.ranges, watch);
  }

  closed(watch: Watch): void {
    this.#catchUp.leave(watch);
    this.#watches.delete(watch);
    this.#progress.delete(watch);
    this.#remote.delete(watch);
  }

  // ---------------------------------------------------------------------------------------------------------- offering

  #offerChanges(changes: readonly RevisionEvents[]): void {
    this.#stage = 'offering';
    this.#work.add(this.#offerAll(changes));
  }

  *#offerAll(changes: readonly RevisionEvents[]): Steps {
    for (const change of changes) {
      const { revision } = change;
      if (revision <= this.#offered) continue;
      this.#offering = revision;
      if (this.#live.size > 0) {
        yield* fanOut(
          change,
          this.#live,
          (watch) => watch.wants(revision),
          (watch, sized) => {
            watch.offer(sized);
            this.#touched.add(watch);
          },
        );
      }
      this.#offered = revision;
    }
    if (this.#offered >= this.#progressAt) yield* this.#reportProgress();
    this.#offerBacklog();
  }

  *#reportProgress(): Steps {
    const revision = this.#offered;
    this.#progressAt = revision + this.#limits.progressRevisions;
    for (const watch of this.#progress) {
      watch.progress(revision);
      yield 1;
    }
  }

  /** Reads from the store the revisions that were applied during the offering, or came in a snapshot. */
  #offerBacklog(): void {
    const revision = this.#revision;
    const from = this.#offered + 1;
    if (from > revision || this.#live.size === 0) {
      this.#offered = revision;
      this.#offering = revision;
      this.#stage = 'idle';
    } else if (from < this.#compactRevision) {
      const compactRevision = this.#compactRevision;
      const message = `revision ${from} is compacted; the oldest is ${compactRevision}`;
      this.#endLive(compactRevision - 1, () => new CoterieError('ERR_COMPACTED', { message, compactRevision }));
    } else this.#readFrom(from, revision);
  }

  #readFrom(from: number, revision: number): void {
    const read = {};
    this.#stage = 'reading';
    this.#read = read;
    this.#store.changes(from, this.#chunkBytes, (error, changes) => {
      if (this.#read !== read) return;
      this.#read = undefined;
      if (error === undefined && changes.length > 0) this.#offerChanges(changes);
      else if (error === undefined) this.#endLive(revision, () => missing(from, revision));
      // Compacted during the read. Watches that were opened for a future revision beyond the compacted ones continue.
      else if (hasCode(error, 'ERR_COMPACTED')) this.#endLive(error.compactRevision - 1, () => error);
      else this.#endLive(revision, () => error);
    });
  }

  /** Ends the live watches that need a revision that cannot be read. */
  #endLive(through: number, error: () => unknown): void {
    this.#stage = 'offering';
    // Set at once, so that no watch goes live below it meanwhile.
    this.#offering = through;
    this.#work.add(this.#failLive(through, error));
  }

  *#failLive(through: number, error: () => unknown): Steps {
    for (const watch of this.#watches) {
      if (watch.wants(through)) watch.fail(error());
      yield 1;
    }
    this.#offered = through;
    this.#offerBacklog();
  }

  #wake(): void {
    if (this.#touched.size === 0) return;
    const touched = this.#touched;
    this.#touched = new Set();
    for (const watch of touched) watch.flush();
  }

  #check(request: WatchRequest): void {
    const { ranges, fromRevision, initial } = request;
    if (this.#closed) throw new CoterieError('ERR_CLOSED', { message: 'the store is closed' });
    if (ranges.length === 0) throw invalid('ranges', 'a watch has at least one key or range');
    if (ranges.length > this.#limits.watchRanges) {
      const limit = this.#limits.watchRanges;
      throw new CoterieError('ERR_TOO_MANY_OPS', {
        message: `a watch of ${ranges.length} ranges; ${limit} are allowed`,
        limit,
      });
    }
    if (fromRevision !== undefined && (!Number.isSafeInteger(fromRevision) || fromRevision < 1)) {
      throw invalid('fromRevision', `fromRevision must be a positive safe integer, not ${String(fromRevision)}`);
    }
    if (fromRevision !== undefined && initial) throw invalid('initial', 'initial cannot be combined with fromRevision');
    if (this.#watches.size >= this.#limits.watches) {
      throw new CoterieError('ERR_OVERLOADED', { message: `${this.#limits.watches} watches are open already` });
    }
  }
}

function invalid(argument: string, message: string): CoterieError {
  return new CoterieError('ERR_INVALID_ARGUMENT', { message, argument });
}

/** Every snapshot and checkpoint includes its history, so missing history is corruption. */
function missing(from: number, revision: number): CoterieError {
  return new CoterieError('ERR_CORRUPT', { message: `the history has nothing from revision ${from} to ${revision}` });
}
