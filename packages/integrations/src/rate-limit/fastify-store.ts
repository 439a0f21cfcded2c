import type { AnyKv } from '@coterie/kv';
import { createCounters } from './slack-counters.js';
import { keyPart, type Penalty, type RateLimitStoreOptions, type Window } from './window-counters.js';

/** What `@fastify/rate-limit` passes to a store and to each of its children. */
interface LimitSettings {
  readonly max?: unknown;
  readonly timeWindow?: unknown;
  readonly groupId?: string;
  readonly continueExceeding?: boolean;
  readonly exponentialBackoff?: boolean;
  readonly routeInfo?: { readonly method?: unknown; readonly url?: unknown };
}

/**
 * The callback of `@fastify/rate-limit`.
 *
 * @inline
 */
type Done = (error: Error | null, result?: { current: number; ttl: number }) => void;

/** The store that `@fastify/rate-limit` constructs. */
export interface FastifyRateLimitStore {
  /** Counts a request. */
  incr(key: string, done: Done, timeWindow: number, max: number): void;
  /** Reads a client's counter. */
  read(key: string, done: Done): void;
  /** Takes a request back. */
  decr(key: string, done: Done): void;
  /** Returns the store of a route that has its own limit. */
  child(settings: object): FastifyRateLimitStore;
}

const numberOr = (setting: unknown, other: number): number => (typeof setting === 'number' ? setting : other);

function answer(window: Promise<Window>, done: Done): void {
  window.then(({ hits, remainingMs }) => done(null, { current: hits, ttl: remainingMs }), done);
}

/**
 * Creates the class for the option `store` of `@fastify/rate-limit`.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function createFastifyRateLimitStore(
  kv: AnyKv,
  options: RateLimitStoreOptions = {},
): new (settings: object) => FastifyRateLimitStore {
  const counters = createCounters(kv, options);
  return class Store implements FastifyRateLimitStore {
    readonly #settings: LimitSettings;
    readonly #scope: string;

    constructor(settings: LimitSettings) {
      const { max, timeWindow, groupId, routeInfo } = (this.#settings = settings);
      // JSON has null for a function, so the scope is the same in every process.
      const scope = JSON.stringify([max, timeWindow, groupId ?? [routeInfo?.method, routeInfo?.url]]);
      this.#scope = `fastify/${keyPart(scope).slice(1, 17)}/`;
    }

    incr(key: string, done: Done, givenWindow: number, givenMax: number): void {
      // Version 9 passes other arguments, so they count only where the setting is a function.
      const timeWindow = numberOr(this.#settings.timeWindow, givenWindow);
      const max = numberOr(this.#settings.max, givenMax);
      const { continueExceeding, exponentialBackoff } = this.#settings;
      const penalty: Penalty = (hits) => {
        if (hits <= max || !(continueExceeding || exponentialBackoff)) return undefined;
        const factor = continueExceeding ? 1 : 2 ** (hits - max - 1);
        return [hits, Math.min(timeWindow * factor, Number.MAX_SAFE_INTEGER)];
      };
      answer(counters.hit(this.#scope + keyPart(key), timeWindow, String(max), penalty, max), done);
    }

    read(key: string, done: Done): void {
      answer(counters.read(this.#scope + keyPart(key)), done);
    }

    decr(key: string, done: Done): void {
      const stored = this.#scope + keyPart(key);
      const refunded = counters.refund(stored).then(() => counters.read(stored));
      answer(refunded, done);
    }

    child(settings: LimitSettings): FastifyRateLimitStore {
      return new Store(settings);
    }
  };
}
