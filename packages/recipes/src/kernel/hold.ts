import type { CallOptions, Compare } from '@coterie/kv';
import type { Ticket } from './queue.js';
import type { RecipeClock } from './system-clock.js';

/** What somebody holds, as its handle and its fence see it. */
export interface Hold {
  /** `degraded`: among callers of this process alone. */
  readonly mode: 'cluster' | 'degraded';
  /** For messages. */
  readonly name: string;
  readonly token: number;
  readonly clock: RecipeClock;
  /** Aborts when it is over, and before that when its work is to stop. */
  readonly signal: AbortSignal;
  readonly held: boolean;
  /** Its holder gave it back. */
  readonly released: boolean;
  remainingMs(): number;
  /** @throws CoterieError ERR_LOCK_LOST */
  assertHeld(): void;
  /** @throws CoterieError ERR_DEGRADED where the store knows nothing of it */
  cmp(): Compare<string, Ticket>;
  /** One comparison per key, where `cmp` covers only the first. Absent if there is never more than one key. */
  fence?(): Compare<string, Ticket>[];
  lost(why: string): void;
  /** Asks whoever works under it to stop. It is held until that has happened. */
  stopWork(reason: unknown): void;
  /** What is done under it: the store does not close before that has ended, if it is given the time. */
  during<T>(work: Promise<T>): Promise<T>;
  release(opts?: CallOptions): Promise<boolean>;
  /** As `release`, for whoever has no use for an error. */
  close(): Promise<void>;
}
