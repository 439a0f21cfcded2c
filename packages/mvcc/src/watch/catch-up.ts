import { CoterieError } from '@coterie/errors';
import type { TurnScheduler } from '@coterie/raft';
import type { WatchRequest } from '@coterie/kv';
import type { RevisionEvents, Store } from '@coterie/store';
import { fanOut, type SizedBatch } from './fan-out.js';
import type { SlicedWork, Steps } from './sliced-work.js';
import { WatcherIndex } from '../apply/watch/watcher-index.js';

/** A lagging watch. */
export interface LaggingWatch {
  readonly request: WatchRequest;
  /** The first revision that it has not processed. */
  readonly position: number;
  /** Receives a revision of the current chunk. */
  take(sized: SizedBatch): void;
  /** The chunk is done: everything before `next` has been received. */
  arrived(next: number): void;
  fail(error: unknown): void;
}

/** What catching up needs of the hub. */
export interface CatchUpOptions {
  readonly store: Pick<Store, 'changes' | 'recentFrom'>;
  readonly scheduler: TurnScheduler;
  readonly work: SlicedWork;
  /** About how many bytes of changes one read asks for. */
  readonly chunkBytes: number;
  /** The current and the compact revision. */
  readonly revision: () => number;
  readonly compactRevision: () => number;
}

/**
 * Concurrent file reads. With more than one, a watch that is far behind on a slow disk does not block the others. With
 * few, lagging watches share chunks.
 */
const fileReads = 4;
/** The most chunks in memory, for all lagging watches together. */
const chunks = 4;
/** A watch at most this many revisions ahead of a read waits for it, because the chunk probably covers it. */
const nearRevisions = 1_024;

/**
 * Reads the changes that lagging watches missed from the store.
 *
 * A chunk is read once and delivered to all watches within it, which then continue together from the same revision.
 * Requests are served in order, one chunk each, so a watch that is far behind blocks no other. A watch requests the
 * next chunk only when its consumer has read everything, so a slow one retains no chunk.
 */
export class CatchUp<W extends LaggingWatch> {
  readonly #options: CatchUpOptions;
  /** Waiting watches by the revision that they need, in request order. */
  #waiting = new Map<number, Set<W>>();
  /** Pending reads by their first revision. */
  readonly #reads = new Map<number, object>();
  readonly #index = new WatcherIndex<W>();
  /** All watches in the index. */
  readonly #lagging = new Set<W>();
  /** Maps each watch that is receiving a chunk to all receivers of that chunk. */
  readonly #receiving = new Map<W, readonly W[]>();
  /** The first revisions of the chunks being delivered. */
  readonly #chunks: number[] = [];
  #scheduled = false;

  constructor(options: CatchUpOptions) {
    this.#options = options;
  }

  /** Asks for the next chunk. */
  want(watch: W): void {
    if (!this.#lagging.has(watch)) {
      this.#lagging.add(watch);
      this.#index.add(watch.request.ranges, watch);
    }
    const group = this.#waiting.get(watch.position);
    if (group === undefined) this.#waiting.set(watch.position, new Set([watch]));
    else group.add(watch);
    this.#schedule();
  }

  /** Removes a watch that is live or has ended. */
  leave(watch: W): void {
    if (!this.#lagging.delete(watch)) return;
    this.#index.delete(watch.request.ranges, watch);
    this.#receiving.delete(watch);
    const group = this.#waiting.get(watch.position);
    if (group?.delete(watch) === true && group.size === 0) this.#waiting.delete(watch.position);
  }

  /** Call this after a snapshot. Pending reads of the old store may never finish, and are ignored. */
  reset(): void {
    this.#reads.clear();
    this.#schedule();
  }

  /** Deferred, so that the requests of one event-loop iteration share reads. */
  #schedule(): void {
    if (this.#scheduled || this.#waiting.size === 0) return;
    this.#scheduled = true;
    this.#options.scheduler.defer(() => {
      this.#scheduled = false;
      this.#begin();
    });
  }

  #begin(): void {
    const compactRevision = this.#options.compactRevision();
    let begun = 0;
    // A copy, because watches that are served synchronously may request again.
    for (const from of [...this.#waiting.keys()]) {
      // The group may have been served by an earlier chunk.
      const group = this.#waiting.get(from);
      if (group === undefined || this.#reads.has(from)) continue;
      // As in etcd, the compact revision itself is readable.
      if (from < compactRevision) {
        this.#waiting.delete(from);
        const message = `revision ${from} is compacted; the oldest is ${compactRevision}`;
        this.#fail(group, () => new CoterieError('ERR_COMPACTED', { message, compactRevision }));
      } else if (this.#mayRead(from)) {
        if (begun++ === chunks || this.#chunks.length >= chunks) {
          // A finished chunk schedules the next run too. This call covers chunks served synchronously from memory.
          this.#schedule();
          return;
        }
        const start = this.#lowestNear(from, compactRevision);
        this.#read(!this.#reads.has(start) && this.#mayRead(start) ? start : from);
      }
    }
  }

  #mayRead(from: number): boolean {
    const isJustBehind = (begun: number): boolean => begun < from && from - begun <= nearRevisions;
    if (this.#chunks.some(isJustBehind)) return false;
    if (from >= this.#options.store.recentFrom) return true;
    return this.#reads.size < fileReads && ![...this.#reads.keys()].some(isJustBehind);
  }

  /** A read starts at the watches just behind too. They would otherwise each follow with chunks of their own. */
  #lowestNear(from: number, compactRevision: number): number {
    const floor = Math.max(from - nearRevisions, compactRevision);
    let lowest = from;
    for (const at of this.#waiting.keys()) if (at >= floor && at < lowest) lowest = at;
    return lowest;
  }

  #read(from: number): void {
    const read = {};
    const revision = this.#options.revision();
    this.#reads.set(from, read);
    this.#options.store.changes(from, this.#options.chunkBytes, (error, changes, next) => {
      if (this.#reads.get(from) !== read) return;
      this.#reads.delete(from);
      // An empty result covers all revisions up to the one at the start of the read. A new store has no revision 1.
      if (error === undefined) this.#serve(from, changes, changes.length > 0 ? next : Math.max(from, revision + 1));
      else {
        const group = this.#waiting.get(from);
        this.#waiting.delete(from);
        if (group !== undefined) this.#fail(group, () => error);
      }
      this.#schedule();
    });
  }

  /** Delivers a chunk to all watches whose position is within it. */
  #serve(from: number, changes: readonly RevisionEvents[], next: number): void {
    const members: W[] = [];
    for (const [at, group] of this.#waiting) {
      if (at !== from && (at < from || at >= next)) continue;
      this.#waiting.delete(at);
      for (const watch of group) {
        members.push(watch);
        this.#receiving.set(watch, members);
      }
    }
    this.#chunks.push(from);
    this.#options.work.add(this.#take(members, changes, from, next));
  }

  *#take(members: readonly W[], changes: readonly RevisionEvents[], from: number, next: number): Steps {
    for (const change of changes) {
      const { revision } = change;
      yield* fanOut(
        change,
        this.#index,
        (watch) => watch.position <= revision && this.#receiving.get(watch) === members,
        (watch, sized) => watch.take(sized),
      );
    }
    for (const watch of members) {
      if (this.#receiving.get(watch) === members) {
        this.#receiving.delete(watch);
        watch.arrived(next);
      }
      yield 1;
    }
    this.#chunks.splice(this.#chunks.indexOf(from), 1);
    this.#schedule();
  }

  #fail(group: Set<W>, error: () => unknown): void {
    this.#options.work.add(failing(group, error));
  }
}

/** Each watch gets its own error object, because consumers may modify it. */
function* failing(group: Set<LaggingWatch>, error: () => unknown): Steps {
  for (const watch of group) {
    watch.fail(error());
    yield 1;
  }
}
