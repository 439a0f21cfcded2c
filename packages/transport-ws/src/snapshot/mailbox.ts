import { clearTimeout, setTimeout } from '@coterie/system';

/** The mailbox was closed or timed out. */
export class MailboxClosed extends Error {
  override readonly name = 'MailboxClosed';
}

/** A message queue for one consumer, with a receive timeout. */
export class Mailbox<T> {
  readonly #stallMs: number;
  readonly #items: T[] = [];
  #closed: MailboxClosed | undefined;
  #taker: { resolve(item: T): void; reject(error: Error): void } | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(stallMs: number) {
    this.#stallMs = stallMs;
  }

  get length(): number {
    return this.#items.length;
  }

  put(item: T): void {
    if (this.#closed !== undefined) return;
    const taker = this.#endWait();
    if (taker === undefined) this.#items.push(item);
    else taker.resolve(item);
  }

  /** Discards the queued messages, and rejects a pending `take`. */
  close(why: string): void {
    this.#closed ??= new MailboxClosed(why);
    this.#items.length = 0;
    this.#endWait()?.reject(this.#closed);
  }

  /** @throws MailboxClosed if it is closed, or nothing arrives within `stallMs` */
  take(): Promise<T> {
    if (this.#closed !== undefined) return Promise.reject(this.#closed);
    if (this.#items.length > 0) return Promise.resolve(this.#items.shift() as T);
    return new Promise((resolve, reject) => {
      this.#taker = { resolve, reject };
      this.#timer = setTimeout(() => this.close(`silent for ${this.#stallMs} ms`), this.#stallMs).unref();
    });
  }

  #endWait(): { resolve(item: T): void; reject(error: Error): void } | undefined {
    clearTimeout(this.#timer);
    const taker = this.#taker;
    this.#taker = undefined;
    return taker;
  }
}
