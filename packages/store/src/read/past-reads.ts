import { CoterieError } from '@coterie/errors';
import type { BinaryKey } from '@coterie/kv/commands';
import type { Defer } from '../completion.js';
import { ChangeIndexes, type IndexSources } from '../history/change-indexes.js';
import { partitionPoint } from '../history/change-run.js';
import type { Layers } from '../memory/layers.js';
import type { RecentChanges } from '../memory/recent-changes.js';
import { RecordCache } from '../memory/record-cache.js';
import { indexShare } from '../memory-budget.js';
import { OpenList } from '../open-list.js';
import { compactedError } from '../store-errors.js';
import type { StoreLimits } from '../store-limits.js';
import type { KeyVersion, PageSize, StoreView, VersionPage } from '../types.js';
import { LaterChanges } from './later-changes.js';
import { pageRecordBytes, type LiveView } from './live-view.js';
import { PageQueue } from './page-queue.js';
import { PastView } from './past-view.js';
import type { Views } from './views.js';

export interface PastSources extends IndexSources {
  readonly layers: Layers;
  readonly recent: RecentChanges;
  readonly views: Views;
}

/** Opens reads of earlier revisions, and keeps the history that they need until they end. */
export class PastReads {
  readonly #sources: PastSources;
  readonly #limits: StoreLimits;
  readonly #defer: Defer;
  readonly #indexes: ChangeIndexes;
  readonly #cache: RecordCache;
  readonly #pageQueue = new PageQueue();
  /** The revision that each open read needs. */
  readonly #open = new OpenList<{ readonly later: LiveView; readonly revision: number }>();

  constructor(sources: PastSources, limits: StoreLimits, defer: Defer) {
    this.#sources = sources;
    this.#limits = limits;
    this.#defer = defer;
    const recordBytes = limits.undoBytes * (1 - indexShare);
    this.#indexes = new ChangeIndexes(sources, limits.indexBytes!, recordBytes, defer);
    this.#cache = new RecordCache(recordBytes);
  }

  get bytes(): number {
    return this.#indexes.bytes + this.#cache.bytes;
  }

  /** @throws CoterieError ERR_FUTURE_REVISION, ERR_COMPACTED, ERR_OVERLOADED */
  view(revision: number): StoreView {
    const { views, layers } = this.#sources;
    this.#check(revision);
    if (revision === this.#sources.recent.lastRevision) return views.open(revision);
    const { later, changes } = this.#hold(revision);
    return new PastView(revision, later, changes, layers, this.#pageQueue, this.#defer);
  }

  /** See `Store.versions`. */
  async versions(
    key: BinaryKey,
    through: number,
    { pageBytes, pageRecords = Infinity }: PageSize,
  ): Promise<VersionPage> {
    this.#check(through);
    const { compactRevision } = this.#sources;
    const { later, changes } = this.#hold(compactRevision);
    const versions: KeyVersion[] = [];
    let bytes = 0;
    const add = (version: KeyVersion): void => {
      versions.push(version);
      bytes += pageRecordBytes + (version.record?.value.length ?? 0);
    };
    // A full page still completes its last revision, which may change the key several times.
    const oldest = (): number => (bytes >= pageBytes || versions.length >= pageRecords ? versions.at(-1)!.revision : 0);
    try {
      const view = this.view(through);
      const record = await view.get(key).finally(() => view.close());
      if (record !== undefined) add({ revision: record.modRevision, record });
      for await (const event of changes.eventsOf(key, record?.modRevision ?? through, oldest)) {
        const { revision, after, before, reason } = event;
        if (revision < oldest()) break;
        if (after === undefined) add(reason === undefined ? { revision } : { revision, reason });
        if (before!.modRevision < oldest()) break;
        add({ revision: before!.modRevision, record: before! });
      }
      return oldest() > compactRevision ? { versions, next: oldest() - 1 } : { versions };
    } finally {
      await later.close();
    }
  }

  /** Called after a checkpoint. Reads that were abandoned must not keep compacted files on the disk forever. */
  checkpointed(): void {
    const { history, compactRevision } = this.#sources;
    this.#indexes.prune();
    if (history.heldBytes > this.#limits.viewBytes) this.endBefore(compactRevision);
  }

  /** Ends the reads of revisions below a compacted one. */
  endBefore(compacted: number): void {
    for (const { later, revision } of this.#open.items)
      if (revision < compacted) later.end(() => compactedError(revision, this.#sources.compactRevision));
  }

  #check(revision: number): void {
    const { compactRevision, recent } = this.#sources;
    if (revision < compactRevision) throw compactedError(revision, compactRevision);
    if (revision <= recent.lastRevision) return;
    const message = `revision ${revision} has not been applied here; the newest is ${recent.lastRevision}`;
    throw new CoterieError('ERR_FUTURE_REVISION', { message, revision: recent.lastRevision });
  }

  /** Opens the newest state, and holds the changes after a revision for as long as that view is open. */
  #hold(revision: number): { readonly later: LiveView; readonly changes: LaterChanges } {
    const { views, recent, history } = this.#sources;
    const later = views.open(recent.lastRevision, (error) => {
      remove();
      changes.end(error);
      releaseFiles();
      releaseRuns();
    });
    const remove = this.#open.add({ later, revision });
    const [all, inMemory] = [history.segments, recent.firstRevision];
    const from = partitionPoint(0, all.length, (at) => all[at]!.lastRevision <= revision);
    const to = partitionPoint(from, all.length, (at) => Math.max(all[at]!.firstRevision, revision + 1) < inMemory);
    const segments = all.slice(from, to);
    const releaseFiles = history.holdSegments(segments);
    const { runs, release: releaseRuns } = recent.hold(revision);
    const changes = new LaterChanges(revision, [...segments, ...runs], this.#indexes, this.#cache);
    return { later, changes };
  }
}
