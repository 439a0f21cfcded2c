import { invariant } from '@coterie/errors';
import type { ChannelReceiver } from './connection.js';
import type { Waiter } from './hub-turns.js';
import { ChannelRecord, interestKey, type Interest } from './records.js';

/** About the memory of one interest without its name, in the tables of a hub. */
const interestBytes = 512;

/** What a hub knows about one connected handle. */
export class HandleRoute implements Waiter {
  readonly isMember = false;
  readonly receiver: ChannelReceiver;
  readonly interests = new Map<string, Interest>();
  /** About the memory of the interests. */
  heldBytes = 0;
  /** The newest subscription that the hub has handled, asked the members to confirm, and confirmed. */
  subscribedId = 0;
  askedId = 0;
  confirmedId = 0;
  /**
   * The round that confirms its first subscription. What a member has sent before that is withheld, because an earlier
   * connection of the handle may have delivered it.
   */
  firstRound = Infinity;
  isBlocked = false;
  isClosed = false;

  constructor(receiver: ChannelReceiver) {
    this.receiver = receiver;
  }

  /** @returns whether it is new */
  add({ kind, name }: Interest): boolean {
    const key = interestKey({ kind, name });
    if (this.interests.has(key)) return false;
    this.interests.set(key, { kind, name });
    this.heldBytes += memoryOf({ kind, name });
    return true;
  }

  /** @returns whether it existed */
  delete(interest: Interest): boolean {
    if (!this.interests.delete(interestKey(interest))) return false;
    this.heldBytes -= memoryOf(interest);
    invariant((this.heldBytes === 0) === (this.interests.size === 0), 'an interest releases the memory that it held');
    return true;
  }

  resume(): void {
    if (!this.isClosed) this.receiver.resume();
  }

  notify(kind: number, number: number): void {
    if (!this.isClosed) this.receiver.receive(new ChannelRecord(kind, number));
  }
}

export function memoryOf({ name }: Interest): number {
  return interestBytes + 2 * name.length;
}
