import session, { type SessionData } from 'express-session';
import { invalid } from '@coterie/errors';
import { clear, type AnyKv, type Kv } from '@coterie/kv';
import { systemWall } from '@coterie/system';
import { adapterView, storedTtlMs } from './text-store.js';

const dayMs = 86_400_000;

/** Options of {@link CoterieStore}. */
export interface CoterieStoreOptions {
  /** The prefix of all keys. Default `'sessions/'`. */
  prefix?: string | undefined;
  /** The time to live of a session whose cookie has no expiry, in ms. Default: one day. */
  ttlMs?: number | undefined;
  /** Skips the write that extends an unchanged session on each request. Default false. */
  disableTouch?: boolean | undefined;
}

/** The part of a session that the store reads. Both Express and Fastify sessions have it. */
export interface StoredSession {
  readonly cookie?: { readonly expires?: Date | string | null | undefined } | undefined;
}

/** A Node.js-style callback. */
// eslint-disable-next-line @typescript-eslint/no-explicit-any -- each framework has its own session type
export type SessionCallback<T = any> = (error: any, result?: T) => void;

/**
 * A session store for express-session and `@fastify/session`. Reads are linearizable, so a logout applies everywhere.
 */
export class CoterieStore extends session.Store {
  readonly #kv: Kv;
  readonly #ttlMs: number;
  readonly #disableTouch: boolean;

  /** @throws CoterieError ERR_INVALID_ARGUMENT */
  constructor(kv: AnyKv, options: CoterieStoreOptions = {}) {
    super();
    this.#kv = adapterView(kv, options, { prefix: true, ttlMs: true, disableTouch: true }, 'sessions/');
    const { ttlMs = dayMs, disableTouch = false } = options;
    if (typeof ttlMs !== 'number' || !(ttlMs > 0)) throw invalid('ttlMs', 'must be a positive number');
    if (typeof disableTouch !== 'boolean') throw invalid('disableTouch', 'must be true or false');
    this.#ttlMs = ttlMs;
    this.#disableTouch = disableTouch;
  }

  /** Loads a session. The result is null if it does not exist or has expired. */
  override get(id: string, callback: SessionCallback): void {
    settle(callback, async () => liveSession((await this.#kv.get(id))?.value) ?? null);
  }

  /** Saves a session until its cookie expires. */
  override set(id: string, data: StoredSession, callback?: SessionCallback<void>): void {
    settle(callback, async () => {
      const leftMs = timeLeftMs(data) ?? this.#ttlMs;
      if (leftMs <= 0) await this.#kv.delete(id);
      else await this.#kv.put(id, JSON.stringify(data), { ttlMs: storedTtlMs(leftMs) });
    });
  }

  /** Extends a session. It never restores a destroyed session or overwrites another request's changes. */
  override touch(id: string, data: StoredSession, callback?: SessionCallback<void>): void {
    settle(callback, async () => {
      const entry = this.#disableTouch ? undefined : await this.#kv.get(id);
      if (entry === undefined) return;
      const value = JSON.stringify({ ...(JSON.parse(entry.value) as object), cookie: data.cookie });
      // After a conflict there is nothing to retry: another request has just extended or destroyed the session.
      const ttlMs = storedTtlMs(timeLeftMs(data) ?? this.#ttlMs);
      await this.#kv.put(id, value, { ttlMs, ifRevision: entry.modRevision });
    });
  }

  /** Deletes a session. */
  override destroy(id: string, callback?: SessionCallback<void>): void {
    settle(callback, async () => {
      await this.#kv.delete(id);
    });
  }

  /** Loads all sessions into memory, by id. */
  override all(callback: SessionCallback<Record<string, SessionData>>): void {
    settle(callback, async () => {
      const found: [string, SessionData][] = [];
      for await (const { key, value } of this.#kv.iterate({ all: true })) {
        const data = liveSession(value);
        if (data !== undefined) found.push([key, data]);
      }
      return Object.fromEntries(found);
    });
  }

  /** Counts the stored sessions. */
  override length(callback: SessionCallback<number>): void {
    settle(callback, async () => (await this.#kv.range({ all: true }, { countOnly: true })).count);
  }

  /** Deletes all sessions. */
  override clear(callback?: SessionCallback<void>): void {
    settle(callback, async () => {
      await clear(this.#kv, { all: true });
    });
  }
}

function timeLeftMs({ cookie }: StoredSession): number | undefined {
  return cookie?.expires ? new Date(cookie.expires).getTime() - systemWall.wallMs() : undefined;
}

/** TTLs pause while the cluster has no leader, so a key can outlive its cookie. */
function liveSession(text: string | undefined): SessionData | undefined {
  if (text === undefined) return undefined;
  const data = JSON.parse(text) as SessionData;
  return (timeLeftMs(data) ?? Infinity) > 0 ? data : undefined;
}

/** Calls back once, outside the promise chain, so that an exception in the callback is not taken for a store error. */
function settle<T>(callback: SessionCallback<T> | undefined, run: () => Promise<T>): void {
  run().then(
    (result) => queueMicrotask(() => callback?.(null, result)),
    (error: unknown) => queueMicrotask(() => callback?.(error)),
  );
}
