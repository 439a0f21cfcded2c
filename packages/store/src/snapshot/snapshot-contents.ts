import { ContentSum } from '../memory/content-sum.js';
import { initialState } from '../checkpoint/checkpoint-record.js';
import type { KeyedRecord, RevisionEvents, StoreState } from '../types.js';
import { corruptSnapshot, type SnapshotTotals } from './snapshot-format.js';

/**
 * Verifies a snapshot's contents against its state.
 *
 * A duplicated, outdated or substituted record passes the checksums of blocks and records. Only the sender's content
 * sum and the order of keys and revisions reveal it. A member that installed such a snapshot would diverge unnoticed
 * until the next hash comparison.
 */
export class SnapshotContents {
  readonly #sum = new ContentSum();
  #lastKey: string | undefined;
  #events = 0;
  #firstRevision: number | undefined;
  #lastRevision: number | undefined;

  /** @throws CoterieError ERR_CORRUPT */
  takeKey({ key, record }: KeyedRecord): void {
    if (this.#lastKey !== undefined && key <= this.#lastKey) throw corruptSnapshot('its keys are not in order');
    this.#lastKey = key;
    this.#sum.add(record.crc32c);
  }

  /** @throws CoterieError ERR_CORRUPT */
  takeChange({ revision, events }: RevisionEvents): void {
    if (this.#lastRevision !== undefined && revision !== this.#lastRevision + 1) {
      throw corruptSnapshot(`its history goes from revision ${this.#lastRevision} to ${revision}`);
    }
    this.#firstRevision ??= revision;
    this.#lastRevision = revision;
    this.#events += events.length;
  }

  /** Called after the last block. @throws CoterieError ERR_CORRUPT */
  check({ contentSum, keys, revision, compactRevision }: StoreState, totals: SnapshotTotals): void {
    if (this.#sum.keys !== totals.keys || this.#events !== totals.events) {
      throw corruptSnapshot(
        `${this.#sum.keys} keys and ${this.#events} events came, not ${totals.keys} and ${totals.events}`,
      );
    }
    if (!this.#sum.equals(new ContentSum(contentSum, keys))) {
      throw corruptSnapshot(
        `its ${this.#sum.keys} keys have the sum ${this.#sum.sum.toString(16)}; ` +
          `its state says ${keys} of ${contentSum.toString(16)}`,
      );
    }
    // The first revision of a new or restored store has no changes, so the history may begin after it.
    const origin = Math.max(compactRevision, initialState.revision);
    const first = this.#firstRevision ?? origin + 1;
    const last = this.#lastRevision ?? origin;
    if (first < compactRevision || first > origin + 1 || last !== revision) {
      throw corruptSnapshot(`its history has revisions ${first} to ${last}, not ${compactRevision} to ${revision}`);
    }
  }
}
