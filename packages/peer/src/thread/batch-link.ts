import { toPlainError, type PlainError } from '@coterie/errors';
import type { EnginePort } from '@coterie/kv';
import { setImmediate } from '@coterie/system';
import { Outgoing } from './outgoing.js';

/** A `Worker`, or the `parentPort` inside it. */
export interface LinkEnd {
  postMessage(batch: unknown): void;
  on(event: 'message', listener: (batch: unknown) => void): unknown;
}

/** Callbacks of a {@link BatchLink}. */
export interface LinkEvents {
  /** Receives what the other end passed to `setLatest`, before the messages of the same batch. */
  readonly onLatest?: (value: unknown) => void;
  /** Called when `settled` may have changed. */
  readonly onProgress?: () => void;
}

interface Batch {
  /** Pairs of a channel number and a message. */
  readonly items: unknown[];
  readonly latest: unknown;
  readonly weight: number;
  /** The weight that the sender has handled since its last batch. */
  readonly handled: number;
  /** Asks for an acknowledgement even if the window is far from full. */
  readonly confirm: boolean;
}

/**
 * The weight that may be unacknowledged. A message weighs 1, plus 1 per KiB. Node.js delivers everything that a port
 * has queued without yielding, so a burst would otherwise stall the receiver's heartbeats or requests.
 */
const windowWeight = 1024;
/** The weight of a `setLatest` value. It limits how many stale values a blocked receiver finds. */
const latestWeight = 64;

/** One of the ports that share a link. */
export class Channel implements EnginePort {
  /** The link takes care of views, so callers need not copy them. */
  readonly packs = true;
  /** The messages that wait for the window, and their approximate size. */
  unsent = 0;
  unsentBytes = 0;
  readonly #send: (message: unknown) => void;
  readonly #listeners: Partial<Record<string, (message: unknown) => void>> = {};

  constructor(send: (message: unknown) => void) {
    this.#send = send;
  }

  postMessage(message: unknown): void {
    this.#send(message);
  }

  /** Each event has one listener. */
  on(event: string, listener: (message: unknown) => void): void {
    this.#listeners[event] = listener;
  }

  emit(event: 'message' | 'close', message?: unknown): void {
    this.#listeners[event]?.(message);
  }

  // The link's owner closes it, and decides whether it keeps the process alive.
  close(): void {}
  ref(): void {}
  unref(): void {}
}

/**
 * Carries several ports between two threads. Each end posts at most one batch per event-loop iteration. Messages keep
 * their order, also across channels, except that those of an urgent channel go first. Nothing is transferred, so no
 * buffer is detached.
 */
export class BatchLink {
  /** Whether every batch asks for an acknowledgement, so that `settled` becomes true. */
  #confirms = false;
  readonly #end: LinkEnd;
  readonly #events: LinkEvents;
  readonly #channels = new Map<number, Channel>();
  readonly #urgent = new Outgoing();
  readonly #ordinary = new Outgoing();
  #latest: unknown;
  #inFlight = 0;
  #handled = 0;
  /** The next flush posts a batch even if it has no messages. */
  #due = false;
  #scheduled = false;
  #closed = false;

  constructor(end: LinkEnd, events: LinkEvents = {}) {
    this.#end = end;
    this.#events = events;
    end.on('message', (batch) => this.#receive(batch as Batch));
  }

  /** A wrong `workerFile` may post anything. */
  static isBatch(message: unknown): boolean {
    return Array.isArray((message as Partial<Batch> | null | undefined)?.items);
  }

  /** Whether the other end has handled all messages, and its immediate answers have arrived. Needs `confirm(true)`. */
  get settled(): boolean {
    return this.#closed || (this.#inFlight === 0 && this.#urgent.isEmpty && this.#ordinary.isEmpty);
  }

  confirm(on: boolean): void {
    if (on === this.#confirms) return;
    this.#confirms = on;
    if (on && this.#inFlight > 0) this.ping();
  }

  /** Posts a batch, even an empty one. */
  ping(): void {
    this.#due = true;
    this.#schedule();
  }

  channel(id: number, urgent = false): Channel {
    const queue = urgent ? this.#urgent : this.#ordinary;
    const channel: Channel = new Channel((message) => {
      if (this.#closed) return;
      channel.unsent++;
      channel.unsentBytes += queue.add(id, message);
      this.#schedule();
    });
    this.#channels.set(id, channel);
    return channel;
  }

  /** Sends a value that supersedes the previous one, which is dropped if it is still unsent. */
  setLatest(value: unknown): void {
    this.#latest = value;
    this.#schedule();
  }

  /** Drops what is unsent, and closes all channels. Idempotent. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#urgent.clear();
    this.#ordinary.clear();
    for (const channel of this.#channels.values()) channel.emit('close');
  }

  #schedule(): void {
    if (this.#scheduled || this.#closed) return;
    this.#scheduled = true;
    setImmediate(this.#flush);
  }

  readonly #flush = (): void => {
    this.#scheduled = false;
    if (this.#closed) return;
    const room = windowWeight - this.#inFlight;
    const latest = room > 0 ? this.#latest : undefined;
    if (room > 0) this.#latest = undefined;
    const items: unknown[] = [];
    let weight = 0;
    while (weight < room) {
      const next = this.#urgent.take() ?? this.#ordinary.take();
      if (next === undefined) break;
      const channel = this.#channels.get(next.channel)!;
      channel.unsent--;
      channel.unsentBytes -= next.bytes;
      weight += 1 + (next.bytes >>> 10);
      items.push(next.channel, next.message);
    }
    if (latest !== undefined) weight += latestWeight;
    if (weight === 0 && !this.#due) return;
    this.#inFlight += weight;
    // An acknowledgement needs none in return once nothing is in flight.
    this.#post({ items, latest, weight, handled: this.#handled, confirm: this.#confirms && this.#inFlight > 0 });
    this.#handled = 0;
    this.#due = false;
    this.#events.onProgress?.();
  };

  #post(batch: Batch): void {
    try {
      this.#end.postMessage(batch);
    } catch {
      this.#end.postMessage({ ...batch, items: this.#cloneable(batch.items) });
    }
  }

  /** A message that cannot be cloned fails its own call, and none of the others in its batch. */
  #cloneable(items: readonly unknown[]): unknown[] {
    const kept: unknown[] = [];
    for (let at = 0; at < items.length; at += 2) {
      const message = items[at + 1] as { readonly kind: string; readonly id: number; readonly error?: PlainError };
      try {
        kept.push(items[at], structuredClone(message));
      } catch (fault) {
        const { kind, id } = message;
        const error: PlainError = message.error ? { ...message.error, fields: {} } : toPlainError(fault);
        if (kind === 'call' || kind === 'open') {
          const refusal: PlainError = { ...error, code: 'ERR_INVALID_ARGUMENT', outcome: 'not-applied' };
          this.#channels.get(items[at] as number)?.emit('message', { kind: 'error', id, error: refusal });
        } else if (kind !== 'notice') kept.push(items[at], { kind: 'error', id, error });
      }
    }
    return kept;
  }

  #receive(batch: Batch): void {
    if (this.#closed || !BatchLink.isBatch(batch)) return;
    const { items, latest } = batch;
    this.#inFlight -= batch.handled;
    this.#handled += batch.weight;
    if (latest !== undefined) this.#events.onLatest?.(latest);
    for (let at = 0; at < items.length; at += 2)
      this.#channels.get(items[at] as number)?.emit('message', items[at + 1]);
    if (this.#handled > 0 && (batch.confirm || this.#handled >= windowWeight / 2)) this.ping();
    else if (!this.#urgent.isEmpty || !this.#ordinary.isEmpty || this.#latest !== undefined) this.#schedule();
    this.#events.onProgress?.();
  }
}
