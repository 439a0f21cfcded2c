import type { CallControl } from '@coterie/kv';
import { clearTimeout, monotonicNow, Pacer, pause, setTimeout } from '@coterie/system';
import { etcdError, gatewayError, StatusError } from '../wire/status.js';
import { Lane } from './lane.js';

/** What the calls of one connection hold. */
export interface Holder {
  heldBytes: number;
}

type ReadLane = 'quorum' | 'local' | 'count' | 'leases';

/** The state that all calls of one account share. */
interface Share extends Holder {
  readonly pacer: Pacer;
  /** Separate, so that a read never waits for a write or a long scan, and a local read never waits for a quorum. */
  readonly lanes: Readonly<Record<'write' | ReadLane, Lane>>;
  /** How many calls refer to each shared object. */
  readonly pins: Map<object, number>;
  /** The parts of `heldBytes` that are pinned, and that are responses of streams. */
  pinnedBytes: number;
  sendingBytes: number;
  watches: number;
  /** How many reads may still be refused before they start, since a large call was refused. */
  earlyRefusals: number;
  /** Only for callers without credentials: how to end each call, oldest first. */
  readonly evictable: Map<Allowance, (error: StatusError) => void> | undefined;
}

/** A connection may always hold this much, so that no load locks out a caller who asks for little. */
const guaranteedBytes = 32 << 10;
/** Up to this size, a call has priority over larger ones. */
const smallCallBytes = 64 << 10;
const earlyRefusalsMax = 1_024;
/** How often a call that waits for memory tries again. */
const retryMs = 100;
/** How long a call waits for its lane and its memory, unless the peer has a `requestTimeoutMs`. */
const defaultWaitMs = 10_000;
/** How long a stream waits for memory. */
const streamWaitMs = 60_000;
/** Below this part of the budget, an account's pinned events and its stream responses may each exceed its share. */
const streamReserve = 1 / 16;
/** How many times the free memory an account may hold, by what it asks for. A stream's request gets one more. */
const priorities = { large: 1, lasting: 1.5, small: 2 } as const;

const priorityOf = (bytes: number): number => (bytes <= smallCallBytes ? priorities.small : priorities.large);

/** The budget's refusal. */
export class ExhaustedError extends StatusError {}

/**
 * The memory of one gateway's requests and responses. An account may hold as much as remains free, so one account gets
 * half, a second one a quarter, and some is always left. Small calls may hold twice what remains free.
 */
export class Budget implements Holder {
  readonly bytesMax: number;
  readonly waitMs: number;
  heldBytes = 0;
  readonly #shares = new Map<object | undefined, Share>();

  constructor(bytesMax: number, requestTimeoutMs = defaultWaitMs) {
    this.waitMs = requestTimeoutMs > 0 ? requestTimeoutMs : defaultWaitMs;
    this.bytesMax = bytesMax;
  }

  /**
   * @param account undefined without credentials
   * @param evict ends a call without credentials, to make space for a newer one
   */
  open(account: object | undefined, connection: Holder, evict: (error: StatusError) => void): Allowance {
    let share = this.#shares.get(account);
    if (share === undefined) {
      const lane = (parts: number): Lane => new Lane(this.bytesMax / parts);
      const lanes = { write: lane(4), quorum: lane(4), local: lane(8), count: lane(8), leases: lane(4) };
      const counts = { heldBytes: 0, pinnedBytes: 0, sendingBytes: 0, watches: 0, earlyRefusals: 0 };
      share = { ...counts, pacer: new Pacer(), lanes, pins: new Map(), evictable: account ? undefined : new Map() };
      this.#shares.set(account, share);
    }
    const allowance = new Allowance(this, share, connection);
    share.evictable?.set(allowance, evict);
    return allowance;
  }
}

/** One call's use of the budget. */
export class Allowance {
  /** The call waits for other clients, so it must leave memory for their short calls. */
  lasting = false;
  readonly #budget: Budget;
  readonly #share: Share;
  readonly #connection: Holder;
  #bytes = 0;
  #startBytes: number | undefined;
  #sendingBytes = 0;
  #closed = false;
  #abandoned = false;
  #gone: AbortController | undefined;
  #leaveLane: ((error: Error) => void) | undefined;

  constructor(budget: Budget, share: Share, connection: Holder) {
    this.#budget = budget;
    this.#share = share;
    this.#connection = connection;
  }

  /** Aborts when the client has gone. */
  get signal(): AbortSignal {
    return this.#abandoned ? AbortSignal.abort() : (this.#gone ??= new AbortController()).signal;
  }

  /** What all calls of the account have open. */
  get account(): { watches: number } {
    return this.#share;
  }

  /** @param sizeBytes decides the priority. Default: all that the call then holds. @throws StatusError */
  hold(bytes: number, sizeBytes = this.#bytes + bytes): void {
    if (this.#take(bytes, Math.min(priorityOf(sizeBytes), this.lasting ? priorities.lasting : Infinity))) return;
    if (sizeBytes > smallCallBytes) this.#share.earlyRefusals = earlyRefusalsMax;
    throw this.#exhausted();
  }

  /** Starts an attempt of the call, and releases what the previous one has held. */
  attempt(): void {
    this.add(Math.min(0, (this.#startBytes ??= this.#bytes) - this.#bytes));
  }

  /** Holds or releases the difference to `bytes`. @throws StatusError ResourceExhausted */
  resize(bytes: number): void {
    this.hold(bytes - this.#bytes);
  }

  /** Like `hold`, with priority: an open stream must not end because other calls are busy. @throws StatusError */
  holdForStream(bytes: number): void {
    if (!this.#take(bytes, priorityOf(bytes) + 1)) throw this.#exhausted();
  }

  /** Waits until a stream can hold `bytes`. @throws StatusError */
  async wait(bytes: number): Promise<void> {
    await this.#retry(() => this.#take(bytes));
  }

  /** Waits until a stream may build a response of any size, and counts it with `addSending`. @throws StatusError */
  async waitToSend(bytes: number): Promise<void> {
    // Pinned events are released only by sending them, so they must not be able to prevent that.
    const reserved = (): boolean => this.#share.sendingBytes < this.#budget.bytesMax * streamReserve;
    await this.#retry(() => {
      const fits = reserved() || this.#fits(bytes, priorities.small);
      if (fits) this.addSending(bytes);
      return fits;
    });
  }

  /** Like `add`, for the responses of a stream. */
  addSending(bytes: number): void {
    if (this.#closed) return;
    this.#sendingBytes += bytes;
    this.#share.sendingBytes += bytes;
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
    if (!this.#fits(this.#unpinnedBytes(items, size), priorities.large)) throw this.#exhausted();
    await this.#pin(items, size, work);
  }

  /** Like `pin`, for events of any size that `work` sends with `waitToSend`. @returns undefined if they must wait */
  pinEvents<T extends object>(
    items: readonly T[],
    size: (item: T) => number,
    work: () => Promise<void>,
  ): Promise<void> | undefined {
    const bytes = this.#unpinnedBytes(items, size);
    const { bytesMax, heldBytes } = this.#budget;
    const reserved = this.#share.pinnedBytes < bytesMax * streamReserve && heldBytes < bytesMax;
    return reserved || this.#fits(bytes, priorityOf(bytes)) ? this.#pin(items, size, work) : undefined;
  }

  /** Waits until `bytes` of events can be pinned, and reserves them while `read` runs. @throws StatusError */
  async waitForEvents(bytes: number, canceled: () => boolean, read: () => Promise<void>): Promise<void> {
    let reading: Promise<void> | undefined;
    // The caller has just found no space. Without a pause, it could read and drop the same events in a loop.
    await pause(retryMs);
    await this.#retry(() => canceled() || (reading = this.pinEvents([{}], () => bytes, read)) !== undefined);
    await reading;
  }

  /** Await this before each piece of work. It defers the call once its account has used up an event-loop iteration. */
  turn(): Promise<void> | undefined {
    return this.#share.pacer.turn();
  }

  /** Runs a read that returns up to `bytes`, once the account's earlier ones leave space for that. */
  fetch<T>(lane: ReadLane, bytes: number, work: (time: CallControl) => Promise<T>): Promise<T> {
    return this.#inLane(lane, bytes, (deadlineMs) => {
      // Thousands of results that are read only to be refused would outrun garbage collection.
      const share = this.#share;
      if (share.earlyRefusals > 0 && this.#connection.heldBytes - this.#bytes > guaranteedBytes) {
        const fits = this.#fits(Math.min(bytes, this.#budget.bytesMax / 16), priorities.large);
        share.earlyRefusals = fits ? 0 : share.earlyRefusals - 1;
        if (!fits) throw this.#exhausted();
      }
      return work(this.#timeUntil(deadlineMs));
    });
  }

  /**
   * Runs a write that returns up to `bytes`, once there is memory for its response. The reservation is capped so that
   * an account can get it, and ends with `work`, which must then count the actual result.
   */
  write<T>(bytes: number, responseBytes: number, work: (time: CallControl) => Promise<T>): Promise<T> {
    const reserved = Math.min(responseBytes, Math.floor(this.#budget.bytesMax / 8));
    return this.#inLane('write', bytes, async (deadlineMs) => {
      const waits = !this.#take(reserved);
      const untilMs = deadlineMs ?? monotonicNow() + this.#budget.waitMs;
      if (waits) await this.#retry(() => this.#take(reserved), untilMs);
      try {
        return await work(this.#timeUntil(waits ? untilMs : deadlineMs));
      } finally {
        this.add(-reserved);
      }
    });
  }

  /** Ends the call's waits, because the client has gone. Its memory counts until its work has stopped too. */
  abandon(): void {
    this.#abandoned = true;
    this.#gone?.abort();
    this.#leaveLane?.(etcdError('timeout'));
  }

  close(): void {
    this.addSending(-this.#sendingBytes);
    this.add(-this.#bytes);
    this.#closed = true;
    this.#share.evictable?.delete(this);
  }

  /** @param work receives the call's deadline if it had to wait */
  async #inLane<T>(
    lane: keyof Share['lanes'],
    bytes: number,
    work: (deadlineMs: number | undefined) => Promise<T>,
  ): Promise<T> {
    if (this.#abandoned) throw etcdError('timeout');
    const { waitMs } = this.#budget;
    let deadlineMs: number | undefined;
    let timer: NodeJS.Timeout | undefined;
    const onWait = (leave: (error: Error) => void): void => {
      deadlineMs = monotonicNow() + waitMs;
      this.#leaveLane = leave;
      timer = setTimeout(() => {
        leave(gatewayError('Unavailable', `the call waited ${waitMs} ms behind earlier ones (limit memoryBytes)`));
      }, waitMs);
    };
    const start = (): Promise<T> => {
      this.#leaveLane = undefined;
      clearTimeout(timer);
      return work(deadlineMs);
    };
    try {
      return await this.#share.lanes[lane].run(bytes, start, onWait);
    } finally {
      clearTimeout(timer);
    }
  }

  /** At least a quarter of the timeout: in a long queue, every call would otherwise start too late to succeed. */
  #timeUntil(deadlineMs: number | undefined): CallControl {
    if (deadlineMs === undefined) return {};
    return { timeoutMs: Math.ceil(Math.max(deadlineMs - monotonicNow(), this.#budget.waitMs / 4)) };
  }

  /** Repeats an attempt until it succeeds. @throws StatusError ResourceExhausted */
  async #retry(attempt: () => boolean, deadlineMs = monotonicNow() + streamWaitMs): Promise<void> {
    while (!attempt()) {
      await pause(retryMs);
      if (this.#abandoned || monotonicNow() > deadlineMs) throw this.#exhausted();
    }
  }

  #take(bytes: number, priority: number = priorities.small): boolean {
    const fits = this.#fits(bytes, priority);
    if (fits) this.add(bytes);
    return fits;
  }

  #unpinnedBytes<T extends object>(items: readonly T[], size: (item: T) => number): number {
    return items.reduce((sum, item) => sum + (this.#share.pins.has(item) ? 0 : size(item)), 0);
  }

  async #pin<T extends object>(
    items: readonly T[],
    size: (item: T) => number,
    work: () => Promise<void>,
  ): Promise<void> {
    const { pins } = this.#share;
    this.#addPinned(this.#unpinnedBytes(items, size));
    for (const item of items) pins.set(item, (pins.get(item) ?? 0) + 1);
    try {
      await work();
    } finally {
      for (const item of items) {
        const count = pins.get(item)! - 1;
        if (count > 0) pins.set(item, count);
        else if (pins.delete(item)) this.#addPinned(-size(item));
      }
    }
  }

  #addPinned(bytes: number): void {
    this.#share.pinnedBytes += bytes;
    this.#addShared(bytes);
  }

  #addShared(bytes: number): void {
    this.#share.heldBytes += bytes;
    this.#budget.heldBytes += bytes;
  }

  #fits(bytes: number, priority: number): boolean {
    if (bytes <= 0) return true;
    const [share, { bytesMax, heldBytes }] = [this.#share, this.#budget];
    const guaranteed =
      this.#connection.heldBytes + bytes <= guaranteedBytes / (priority === priorities.lasting ? 2 : 1);
    if (share.evictable === undefined)
      return guaranteed || share.heldBytes + bytes <= (bytesMax - heldBytes - bytes) * priority;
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
    return new ExhaustedError('ResourceExhausted', `coterie: ${text}: retry later, or read in pages`);
  }
}
