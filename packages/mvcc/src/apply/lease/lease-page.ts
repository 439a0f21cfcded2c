import { invariant } from '@coterie/errors';
import { ByteReader } from '@coterie/kv/commands';
import { pageLimits, PatchWriter } from '@coterie/store';
import type { HeapItem } from './deadline-heap.js';
import { freezeKeys, once, type PagePart } from './frozen-keys.js';
import { encodeFields, encodeLease, readLease } from './lease-codec.js';
import { keyCount, type LeaseRecord } from './lease-record.js';
import { LeaseSlots, slotBytes } from './lease-slots.js';
import { inBase, lengthAt, PackedLeases } from './packed-leases.js';
import type { StoredAt } from './page-reader.js';

/** With 28 bytes of fields and a slot, a key then takes at most its name plus 100 bytes. */
const garbagePerLease = 32;
/** Each change of a packed lease copies all its keys. */
const packedKeysMax = 4;
/** The places of leases that are not packed. */
const [ended, unpacked] = [0, Infinity];

/** How a table knows its jobs. Pages change their format on first use, so that a rise of the level does not stall. */
export interface JobMarks {
  /** True from feature level 8. */
  recorded: boolean;
  /** Whether a key with a job's name counts as a job in a page of the earlier format. */
  byName: boolean;
}

/**
 * Leases of consecutive generations.
 *
 * The lease of a key with a TTL is packed, in the encoding of checkpoints, and a read decodes a copy. Granted leases
 * are renewed all the time and may have many keys, so they stay objects, as do the others in the `ExpiryQueue`.
 *
 * Each lease has one slot, and is either packed or in `#objects`. `size` counts the slots that have not ended, and
 * `#liveBytes` adds up the packed ones. The checks of this pass no context, which would be allocated at every call.
 */
export class LeasePage implements HeapItem {
  /** No lease of the page has a lower generation. */
  readonly generation: number;
  heapMs = Infinity;
  heapAt = -1;
  size = 0;
  /** The earliest deadline of its leases that are not in the `ExpiryQueue`. */
  dueMs = Infinity;
  readonly #marks: JobMarks;
  readonly #objects = new Map<number, LeaseRecord>();
  #slots = new LeaseSlots();
  #packed = new PackedLeases();
  #recordsJobs: boolean;
  /** Whether every packed lease has one key, which is no job. */
  #plain = true;
  #liveBytes = 0;
  #garbage = 0;
  /** The last result of `freeze`, until the page changes. */
  #frozen: { readonly recordsJobs: boolean; readonly page: () => readonly PagePart[] } | undefined;

  constructor(generation: number, marks: JobMarks) {
    this.generation = generation;
    this.#marks = marks;
    this.#recordsJobs = marks.recorded;
  }

  /** 1 or more if it is full. */
  get fill(): number {
    return Math.max(this.#liveBytes / pageLimits.bytes, this.#objects.size / pageLimits.objects);
  }

  get isWasteful(): boolean {
    return this.#garbage > pageLimits.garbageBytes + this.size * garbagePerLease;
  }

  /** The size of its buffers. */
  get bytes(): number {
    return this.#packed.bytes + this.#slots.count * slotBytes;
  }

  /** The leases that are objects. */
  objects(): Iterable<LeaseRecord> {
    return this.#objects.values();
  }

  get(generation: number): LeaseRecord | undefined {
    const slot = this.#slots.seek(generation);
    return this.#slots.generation(slot) === generation ? this.#read(slot) : undefined;
  }

  /** The first lease with a higher generation. */
  after(generation: number): LeaseRecord | undefined {
    for (let slot = this.#slots.seek(generation + 1); slot < this.#slots.count; slot++)
      if (this.#slots.place(slot) !== ended) return this.#read(slot);
    return undefined;
  }

  /** Whether the next lease belongs here. A loaded page stays whole, so that no checkpoint writes its base again. */
  accepts(lease: LeaseRecord, stored: StoredAt | undefined): boolean {
    if (stored?.base === undefined || !isPackable(lease)) return this.fill < 1;
    return this.#packed.canShare(stored.base);
  }

  /** Adds a lease with the highest generation. */
  add(lease: LeaseRecord, stored: StoredAt | undefined): void {
    this.changing();
    const dueMs = lease.own ? lease.deadlineMs : Infinity;
    this.#store(this.#slots.push(lease.generation, dueMs, ended), lease, stored);
    this.dueMs = Math.min(this.dueMs, dueMs);
    this.size++;
  }

  /** Call this before a lease changes. */
  changing(): void {
    this.#frozen?.page();
    this.#frozen = undefined;
    if (this.#recordsJobs !== this.#marks.recorded) this.repack();
  }

  /** Stores a lease that has changed. */
  changed(lease: LeaseRecord): void {
    if (!lease.own) return;
    const slot = this.#slotOf(lease.generation);
    if (this.#slots.dueMs(slot) === Infinity) return;
    this.#clear(slot);
    this.#store(slot, lease);
    this.#postpone(slot, lease.deadlineMs);
  }

  delete({ generation }: LeaseRecord): void {
    this.changing();
    const slot = this.#slotOf(generation);
    this.#clear(slot);
    this.#postpone(slot, Infinity);
    this.#garbage += slotBytes;
    this.size--;
    invariant(this.size > 0 || (this.#liveBytes === 0 && this.#objects.size === 0), 'an empty page holds no lease');
  }

  /** Unpacks the lease that is due at `dueMs`, for the `ExpiryQueue`. */
  takeEarliest(): LeaseRecord {
    this.changing();
    const slot = this.#slots.earliest(this.dueMs);
    invariant(this.#slots.dueMs(slot) === this.dueMs, 'a page is due with its earliest lease');
    const lease = this.#read(slot)!;
    this.#clear(slot);
    this.#postpone(slot, Infinity);
    this.#store(slot, lease);
    return lease;
  }

  /** Frees the spare capacity of a page that will get no more leases. */
  seal(): void {
    this.#garbage = this.bytes - this.#liveBytes - this.size * slotBytes;
    if (this.isWasteful) this.repack();
    else this.#slots.resize(this.#slots.count);
  }

  /** Copies the leases into a new base, with those of the next page if it is given. That page must then be dropped. */
  repack(next?: LeasePage): void {
    const [pages, slots] = [next === undefined ? [this] : [this, next], new LeaseSlots()];
    const markBytes = this.#recordsJobs === this.#marks.recorded ? 0 : this.size * packedKeysMax;
    const base = new Uint8Array(pages.reduce((sum, page) => sum + page.#liveBytes, markBytes));
    slots.resize((this.size += next?.size ?? 0));
    this.#liveBytes = pages.reduce((offset, page) => page.#copyTo(slots, base, offset), 0);
    invariant(slots.count === this.size, 'repacking keeps every lease');
    const spareBytes = base.length - this.#liveBytes;
    invariant(spareBytes >= 0 && spareBytes <= markBytes, 'the packed leases add up to the live bytes');
    this.#plain = pages.every((page) => page.#plain);
    [this.#slots, this.#packed] = [slots, new PackedLeases()];
    this.#packed.base = markBytes === 0 ? base : base.slice(0, this.#liveBytes);
    for (const lease of next?.objects() ?? []) this.#objects.set(lease.generation, lease);
    this.dueMs = Math.min(this.dueMs, next?.dueMs ?? Infinity);
    this.#recordsJobs = this.#marks.recorded;
    this.#garbage = 0;
  }

  /** The page as it is now. It is encoded at the first call of the result, or before the next change. */
  freeze(): () => readonly PagePart[] {
    const [earlier, recordsJobs] = [this.#frozen, this.#marks.recorded];
    if (earlier?.recordsJobs === recordsJobs) return earlier.page;
    const page = once(() => {
      earlier?.page();
      if (this.#recordsJobs !== recordsJobs) this.repack();
      return this.#encode();
    });
    this.#frozen = { recordsJobs, page };
    return page;
  }

  #encode(): readonly PagePart[] {
    const parts: PagePart[] = [];
    let patch: PatchWriter | undefined;
    for (let slot = 0; slot < this.#slots.count; slot++) {
      const place = this.#slots.place(slot);
      if (place === ended) continue;
      patch ??= new PatchWriter(this.#packed.base);
      const lease = place === unpacked ? this.#read(slot) : undefined;
      if (lease === undefined) this.#packed.writeTo(patch, place);
      else if (keyCount(lease) <= pageLimits.objects) patch.insert(encodeLease(lease, this.#recordsJobs));
      else {
        patch.insert(encodeFields(lease));
        parts.push(patch.finish(), freezeKeys(lease, this.#recordsJobs));
        patch = undefined;
      }
    }
    return patch === undefined ? parts : [...parts, patch.finish()];
  }

  /** Appends its leases, the packed ones in the table's current format. @returns the offset after them */
  #copyTo(slots: LeaseSlots, base: Uint8Array, from: number): number {
    const converts = this.#recordsJobs !== this.#marks.recorded;
    let offset = from;
    for (let slot = 0; slot < this.#slots.count; slot++) {
      let place = this.#slots.place(slot);
      if (place === ended) continue;
      if (place !== unpacked) {
        // One entry may convert a thousand pages. A plain lease only gains a zero byte, so it is not decoded.
        const encoded = converts && !this.#plain ? encodeLease(this.#read(slot)!, true) : undefined;
        if (encoded === undefined) this.#packed.copy(place, base, offset);
        else base.set(encoded, offset);
        place = inBase(offset, encoded?.length ?? lengthAt(place) + (converts ? 1 : 0));
        offset += lengthAt(place);
      }
      slots.push(this.#slots.generation(slot), this.#slots.dueMs(slot), place);
    }
    return offset;
  }

  #slotOf(generation: number): number {
    const slot = this.#slots.seek(generation);
    const isLive = this.#slots.generation(slot) === generation && this.#slots.place(slot) !== ended;
    invariant(isLive, 'a lease that changes or ends is in its page');
    return slot;
  }

  #read(slot: number): LeaseRecord | undefined {
    const place = this.#slots.place(slot);
    if (place === ended) return undefined;
    if (place === unpacked) return this.#objects.get(this.#slots.generation(slot));
    const lease = readLease(new ByteReader(this.#packed.at(place)), this.#recordsJobs);
    invariant(lease.generation === this.#slots.generation(slot), 'a slot points to its own lease');
    if (!this.#recordsJobs && !this.#marks.byName) lease.jobs = undefined;
    return lease;
  }

  #store(slot: number, lease: LeaseRecord, stored?: StoredAt): void {
    if (this.#slots.dueMs(slot) === Infinity || !isPackable(lease)) {
      this.#objects.set(lease.generation, lease);
      this.#slots.setPlace(slot, unpacked);
      return;
    }
    const packed = this.#packed;
    const place = stored?.base
      ? inBase(stored.offset, stored.length)
      : packed.add(encodeLease(lease, this.#recordsJobs));
    invariant(stored?.base === undefined || packed.canShare(stored.base), 'a page has one base');
    packed.base = stored?.base ?? packed.base;
    this.#plain &&= keyCount(lease) === 1 && lease.jobs === undefined;
    this.#liveBytes += lengthAt(place);
    this.#slots.setPlace(slot, place);
  }

  #clear(slot: number): void {
    const place = this.#slots.place(slot);
    this.#slots.setPlace(slot, ended);
    if (place === unpacked) return void this.#objects.delete(this.#slots.generation(slot));
    this.#liveBytes -= lengthAt(place);
    // Its next version may take as much again in spare capacity and in a patch.
    this.#garbage += 2 * lengthAt(place);
  }

  #postpone(slot: number, dueMs: number): void {
    const before = this.#slots.dueMs(slot);
    invariant(dueMs >= before, 'a lease never becomes due earlier');
    this.#slots.setDueMs(slot, dueMs);
    if (before === this.dueMs && before !== dueMs) this.dueMs = this.#slots.dueMs(this.#slots.earliest(before));
  }
}

/** A lease without a key is about to get one, or to end. */
const isPackable = (lease: LeaseRecord): boolean =>
  lease.own && keyCount(lease) > 0 && keyCount(lease) <= packedKeysMax;
