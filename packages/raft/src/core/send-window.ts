import { invariant } from '@coterie/errors';
import type { Index } from './messages.js';
import type { CoreConfig } from './ready.js';

export type WindowLimits = Pick<CoreConfig, 'maxInflightMessages' | 'maxInflightBytes'>;

/** The record of one append. */
class Slot {
  lastIndex: Index = 0;
  bytes = 0;
  next: Slot = this;
}

/**
 * The unacknowledged appends to one member, which limit its pipeline (thesis §10.2.2).
 *
 * They are a linked list from `oldest` up to, but not including, `vacant`. The list continues through the released
 * slots and leads back to `oldest`. So a steady load allocates nothing, and there is only one slot more than were ever
 * in use at once, whatever the limits are.
 */
export class SendWindow {
  messages = 0;
  bytes = 0;
  private oldest = new Slot();
  private vacant = this.oldest;

  constructor(private readonly limits: WindowLimits) {}

  get full(): boolean {
    return this.messages >= this.limits.maxInflightMessages || this.bytes >= this.limits.maxInflightBytes;
  }

  /** Records an append, in log order. It may exceed the byte limit, or a large entry could never be sent. */
  admit(lastIndex: Index, bytes: number): void {
    invariant(!this.full, 'no append enters a full window');
    const slot = this.vacant;
    slot.lastIndex = lastIndex;
    slot.bytes = bytes;
    if (slot.next === this.oldest) {
      slot.next = new Slot();
      slot.next.next = this.oldest;
    }
    this.vacant = slot.next;
    this.messages++;
    this.bytes += bytes;
  }

  /** Releases the appends that end at or before `match`. */
  release(match: Index): void {
    while (this.oldest !== this.vacant && this.oldest.lastIndex <= match) {
      this.messages--;
      this.bytes -= this.oldest.bytes;
      this.oldest = this.oldest.next;
    }
    invariant((this.messages === 0) === (this.oldest === this.vacant), 'a window counts the slots in use');
  }
}
