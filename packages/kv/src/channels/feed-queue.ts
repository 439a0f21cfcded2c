import { invariant } from '@coterie/errors';
import type { KvClock } from '../api/runtime/system-time.js';
import type { Backlog } from './connection.js';
import { FlightWindow } from './flight-window.js';
import { RecordQueue } from './record-queue.js';
import { ChannelRecord, everySubscription, recordKinds } from './records.js';

/** A queued value whose memory is counted once for all feeds, and the offset at which it ends. */
interface SharedValue {
  readonly bytes: number;
  readonly end: number;
  readonly release: () => void;
}

/** What a hub has for a handle behind a port, until the handle pulls it. */
export class FeedQueue implements Backlog {
  readonly #clock: Pick<KvClock, 'now'>;
  readonly #queue = new RecordQueue();
  readonly #window = new FlightWindow();
  /** The queued records that are no messages, and the offsets at which they end. They survive `dropMessages`. */
  #notices: { readonly record: ChannelRecord; readonly end: number }[] = [];
  #shared: SharedValue[] = [];
  #sharedBytes = 0;

  constructor(clock: Pick<KvClock, 'now'>) {
    this.#clock = clock;
  }

  get queuedBytes(): number {
    return this.#queue.bytes;
  }

  /** The queued bytes without the shared values. */
  get ownBytes(): number {
    const [first] = this.#shared;
    const takenOfFirst = first === undefined ? 0 : Math.max(0, first.bytes - (first.end - this.#queue.takenBytes));
    return this.#queue.bytes - this.#sharedBytes + takenOfFirst;
  }

  get notices(): number {
    return this.#notices.length;
  }

  get pendingBytes(): number {
    return this.#queue.bytes + this.#window.sentBytes - this.#window.acknowledgedBytes;
  }

  get deliveredBytes(): number {
    return this.#window.acknowledgedBytes;
  }

  /** @param release given if the value is shared. It is called when the value has left the queue. */
  push(record: ChannelRecord, release?: () => void): void {
    const queue = this.#queue;
    queue.push(record);
    const end = queue.takenBytes + queue.bytes;
    if (record.kind !== recordKinds.message) this.#notices.push({ record, end });
    if (release === undefined) return;
    this.#shared.push({ bytes: record.value.length, end, release });
    this.#sharedBytes += record.value.length;
  }

  /** Replaces the queued messages with a gap. A notice may then arrive twice, which does no harm. */
  dropMessages(): void {
    const notices = this.#notices;
    this.#notices = [];
    this.#queue.discard();
    this.#release(({ end }) => end > this.#queue.takenBytes + this.#queue.bytes);
    for (const { record } of notices) this.push(record);
    // Not as notices: the next drop replaces them with its own.
    this.#queue.push(new ChannelRecord(recordKinds.gapBegan, everySubscription));
    this.#queue.push(new ChannelRecord(recordKinds.gapEnded, 0));
  }

  /** The handle has pulled, so the previous piece has arrived. */
  acknowledge(): void {
    this.#window.acknowledge(this.#window.sentBytes, this.#clock.now());
  }

  /** A stream has one pull at a time, so a piece is a whole window. */
  take(): Uint8Array[] {
    const bytes = Math.min(this.#queue.bytes, this.#window.freeBytes);
    const piece = this.#queue.takeParts(bytes);
    this.#window.add(bytes, this.#clock.now());
    if (this.#notices.length > 0) this.#notices = this.#notices.filter(({ end }) => end > this.#queue.takenBytes);
    this.#release(({ end }) => end <= this.#queue.takenBytes);
    const { ownBytes } = this;
    invariant(ownBytes >= 0 && ownBytes <= this.#queue.bytes, 'a shared value is released once, when it has left');
    return piece;
  }

  close(): void {
    this.#release(() => true);
  }

  #release(hasLeft: (value: SharedValue) => boolean): void {
    if (this.#shared.length === 0) return;
    for (const { bytes, release } of this.#shared.filter(hasLeft)) {
      this.#sharedBytes -= bytes;
      release();
    }
    this.#shared = this.#shared.filter((value) => !hasLeft(value));
  }
}
