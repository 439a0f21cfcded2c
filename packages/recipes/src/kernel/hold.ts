import { pacingRetries, type AnyKv, type CallOptions, type Compare } from '@coterie/kv';
import type { Ticket } from './queue.js';
import type { RecipeClock } from './system-clock.js';
import { unfenced } from './unfenced.js';

/** A held lock or leadership, as its handle and its fenced view see it. */
export interface Hold {
  /** `degraded` excludes only callers in this process. */
  readonly mode: 'cluster' | 'degraded';
  /** For messages. */
  readonly name: string;
  readonly token: number;
  readonly clock: RecipeClock;
  /** Aborts when the hold ends, or earlier when its work must stop. */
  readonly signal: AbortSignal;
  readonly held: boolean;
  /** Whether its holder has released it. */
  readonly released: boolean;
  remainingMs(): number;
  /** @throws CoterieError ERR_LOCK_LOST */
  assertHeld(): void;
  /** @throws CoterieError ERR_DEGRADED if it is held only in this process */
  cmp(): Compare<string, Ticket>;
  /** One comparison per key, where `cmp` covers only the first. Absent if there is never more than one key. */
  fence?(): Compare<string, Ticket>[];
  lost(why: string): void;
  /** Asks the holder's work to stop. It stays held until then. */
  stopWork(reason: unknown): void;
  /** Registers the holder's work. A closing store waits for it, within its timeout. */
  during<T>(work: Promise<T>): Promise<T>;
  release(opts?: CallOptions): Promise<boolean>;
  /** Like `release`, but never rejects. */
  close(): Promise<void>;
}

/** Rejects with the error of a hold that has ended, so that a loop which retries its write yields. */
export function refuseLost(kv: AnyKv, hold: Hold): Promise<void> {
  return pacingRetries(unfenced(kv), () => {
    hold.assertHeld();
    return Promise.resolve();
  });
}
