import { ByteWriter } from '@coterie/kv/commands';
import type { FrozenPart } from '@coterie/store';
import { type LeasesHead, writeLease, writeLeasesHead } from './lease-codec.js';
import type { LeaseRecord } from './lease-record.js';

/** The limits of one step, which takes at most a millisecond. */
const stepLeases = 2_048;
const stepBytes = 128 * 1024;

/**
 * A copy-on-write snapshot of all leases, encoded in slices while the table keeps changing.
 *
 * The records are shared with the table, which reports each change in advance. A record that is not encoded yet is
 * saved then, so the bytes equal those of a single pass. Leases that end stay in the snapshot, and new ones are not in
 * it.
 */
export class FrozenLeases implements FrozenPart {
  /** Pages of leases in the order of generations. None is empty. */
  #pages: readonly (readonly LeaseRecord[])[];
  readonly #out: ByteWriter;
  readonly #saved = new Map<LeaseRecord, Uint8Array>();
  readonly #head: LeasesHead;
  #page = 0;
  #at = 0;
  #doneGeneration = 0;

  constructor(head: LeasesHead, pages: readonly (readonly LeaseRecord[])[], keyBytes: number) {
    this.#pages = pages;
    this.#head = head;
    const count = pages.reduce((sum, page) => sum + page.length, 0);
    this.#out = writeLeasesHead(head, count, keyBytes);
  }

  get done(): boolean {
    return this.#page >= this.#pages.length;
  }

  /** Stops the encoding, whose result must not be used. */
  abandon(): void {
    this.#pages = [];
    this.#saved.clear();
  }

  /** Call this before a lease changes. */
  changing(lease: LeaseRecord): void {
    const { generation } = lease;
    if (generation <= this.#doneGeneration || generation > this.#head.generation || this.#saved.has(lease)) return;
    const out = new ByteWriter(64);
    writeLease(out, lease, this.#head);
    this.#saved.set(lease, out.finish());
  }

  step(): boolean {
    const { length } = this.#out;
    for (let more = stepLeases; more > 0 && !this.done && this.#out.length - length < stepBytes; more--) {
      const page = this.#pages[this.#page]!;
      const lease = page[this.#at++]!;
      if (this.#at === page.length) {
        this.#page++;
        this.#at = 0;
      }
      const saved = this.#saved.get(lease);
      if (saved === undefined) writeLease(this.#out, lease, this.#head);
      else this.#out.raw(saved);
      this.#saved.delete(lease);
      this.#doneGeneration = lease.generation;
    }
    return this.done;
  }

  finish(): Uint8Array {
    while (!this.step());
    return this.#out.finish();
  }
}
