import { setTimeout } from '@coterie/system';
import { etcdError, gatewayError, type StatusError } from '../wire/status.js';
import { Lane } from './lane.js';
import { Pacer } from './pacer.js';

/** What the calls of one connection hold. */
export interface Holder {
  heldBytes: number;
}

/** The state that all calls of one account share. */
interface Share extends Holder {
  readonly pacer: Pacer;
  /** Calls that need a quorum have their own lane, so that they never block local reads. */
  readonly lanes: { readonly quorum: Lane; readonly local: Lane };
  /** How many calls refer to each shared object. */
  readonly pins: Map<object, number>;
  /** Only for callers without credentials: how to end each call, oldest first. */
  readonly evictable: Map<Allowance, (error: StatusError) => void> | undefined;
}

/** A connection may always hold this much, so that no load locks out a caller who asks for little. */
export const guaranteedBytes = 32 << 10;
/** Up to this size, a call has priority over larger ones. */
const smallCallBytes = 64 << 10;
/** How often a stream that waits for memory tries again. */
const retryMs = 100;

/**
 * The memory of one gateway's requests and responses. An account may hold as much as remains free, so one account gets
 * half, a second one a quarter, and some is always left. Small calls may hold twice what remains free.
 */
export class Budget implements Holder {
  readonly bytesMax: number;
  heldBytes = 0;
  readonly #shares = new Map<object | undefined, Share>();

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  /**
   * @param account undefined without credentials
   * @param evict ends a call without credentials, to make space for a newer one
   */
  open(account: object | undefined, connection: Holder, evict: (error: StatusError) => void): Allowance {
    let share = this.#shares.get(account);
    if (share === undefined) {
      const lanes = { quorum: new Lane(this.bytesMax / 4), local: new Lane(this.bytesMax / 8) };
      share = { heldBytes: 0, pacer: new Pacer(), lanes, pins: new Map(), evictable: account ? undefined : new Map() };
      this.#shares.set(account, share);
    }
    const allowance = new Allowance(this, share, connection);
    share.evictable?.set(allowance, evict);
    return allowance;
  }
}

/** One call's use of the budget. */
export class Allowance {
  /** Set when the client has gone. The call's memory counts until its work has stopped too. */
  abandoned = false;
  readonly #budget: Budget;
  readonly #share: Share;
  readonly #connection: Holder;
  #bytes = 0;
  #closed = false;

  constructor(budget: Budget, share: Share, connection: Holder) {
    this.#budget = budget;
    this.#share = share;
    this.#connection = connection;
  }

  /** @throws StatusError ResourceExhausted */
  hold(bytes: number): void {
    if (!this.#fits(bytes, this.#bytes + bytes <= smallCallBytes)) throw this.#exhausted();
    this.add(bytes);
  }

  /** Holds or releases the difference to `bytes`. @throws StatusError ResourceExhausted */
  resize(bytes: number): void {
    this.hold(bytes - this.#bytes);
  }

  /** Waits until a stream can hold `bytes`. @throws StatusError if that may never happen */
  async wait(bytes: number): Promise<void> {
    while (!this.#fits(bytes, true)) {
      // Events that wait to be sent can take half the budget, and only a sixth is certain to become free beside them.
      if (this.abandoned || bytes > this.#budget.bytesMax / 6) throw this.#exhausted();
      await new Promise((resolve) => setTimeout(resolve, retryMs));
    }
    this.add(bytes);
  }

  /** Counts bytes without a check. A negative number releases them. */
  add(bytes: number): void {
    if (this.#closed) return;
    this.#bytes += bytes;
    this.#connection.heldBytes += bytes;
    this.#addShared(bytes);
  }

  /** Runs `work` while holding objects that other calls may hold too. Each counts once. @throws StatusError */
  async pin<T extends object>(
    items: readonly T[],
    size: (item: T) => number,
    work: () => Promise<void>,
  ): Promise<void> {
    const { pins } = this.#share;
    const bytes = items.reduce((sum, item) => sum + (pins.has(item) ? 0 : size(item)), 0);
    if (!this.#fits(bytes, false)) throw this.#exhausted();
    this.#addShared(bytes);
    for (const item of items) pins.set(item, (pins.get(item) ?? 0) + 1);
    try {
      await work();
    } finally {
      for (const item of items) {
        const count = pins.get(item)! - 1;
        if (count > 0) pins.set(item, count);
        else if (pins.delete(item)) this.#addShared(-size(item));
      }
    }
  }

  /** Await this before each piece of work. It defers the call once its account has used up an event-loop iteration. */
  turn(): Promise<void> | undefined {
    return this.#share.pacer.turn();
  }

  /** Runs an engine call that returns up to `bytes`, once the account's earlier ones leave space for that. */
  fetch<T>(lane: keyof Share['lanes'], bytes: number, work: () => Promise<T>): Promise<T> {
    return this.#share.lanes[lane].run(bytes, () => {
      if (this.abandoned) throw etcdError('timeout');
      // Thousands of results that are read only to be refused would outrun garbage collection.
      const busy = this.#connection.heldBytes - this.#bytes > guaranteedBytes;
      if (busy && !this.#fits(Math.min(bytes, this.#budget.bytesMax / 16), false)) throw this.#exhausted();
      return work();
    });
  }

  close(): void {
    this.add(-this.#bytes);
    this.#closed = true;
    this.#share.evictable?.delete(this);
  }

  #addShared(bytes: number): void {
    this.#share.heldBytes += bytes;
    this.#budget.heldBytes += bytes;
  }

  #fits(bytes: number, priority: boolean): boolean {
    if (bytes <= 0) return true;
    const [share, { bytesMax, heldBytes }] = [this.#share, this.#budget];
    const guaranteed = this.#connection.heldBytes + bytes <= guaranteedBytes;
    if (share.evictable === undefined)
      return guaranteed || share.heldBytes + bytes <= (bytesMax - heldBytes - bytes) * (priority ? 2 : 1);
    // Callers without credentials cannot be told apart. Refusing the newest would let idle calls prevent every login.
    for (const [oldest, evict] of share.evictable) {
      if (share.heldBytes + bytes <= bytesMax / 8) break;
      if (!guaranteed) return false;
      if (oldest === this) continue;
      oldest.close();
      evict(this.#exhausted());
    }
    return true;
  }

  #exhausted(): StatusError {
    const whose = this.#share.evictable === undefined ? "the account's calls" : 'calls without credentials';
    const text = `${whose} exceed their share of ${this.#budget.bytesMax} bytes (limit memoryBytes)`;
    return gatewayError('ResourceExhausted', `${text}: retry later, or read in pages`);
  }
}
