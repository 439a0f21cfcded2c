import type { SessionData } from 'express-session';
import { systemWall } from '@coterie/system';

/** express-session recomputes `originalMaxAge` from the clock on each request, so it drifts by a few milliseconds. */
export const driftMs = 100;
/** A session is kept for this share of its lifetime beyond its expiry, so that most touches need no write. */
const graceShare = 0.01;
const graceMsMax = 60_000;

/** The part of a session that the store reads. Both Express and Fastify sessions have it. */
export interface StoredSession {
  readonly cookie?: { readonly expires?: Date | string | null | undefined } | undefined;
}

/** A session's cookie as plain data. In a stored one, `expires` includes the grace. */
export interface Cookie extends Readonly<Record<string, unknown>> {
  readonly expires?: Date | string | null | undefined;
  /** Only stored, and only without `expires`: the wall time at which the session's grace ends. */
  readonly keptUntil?: number | undefined;
}

/** A stored session that has not ended. */
export interface SessionRecord {
  readonly data: SessionData;
  readonly cookie: Cookie;
}

export const expiryMs = (cookie: StoredSession['cookie']): number => new Date(cookie?.expires ?? NaN).getTime();

/** The wall time at which a stored session ends. NaN if only its TTL records that. */
export const endMs = (cookie: Cookie | undefined): number =>
  cookie?.expires ? expiryMs(cookie) : (cookie?.keptUntil ?? NaN);

/** A copy of a session's cookie. */
export function cookieOf(data: StoredSession): Cookie {
  const cookie = data.cookie as (Cookie & { toJSON?: () => Cookie }) | undefined;
  return { ...(cookie?.toJSON?.() ?? cookie) };
}

/** The length of a session's grace. `ttlMs` is the lifetime of a cookie without an expiry. */
export function graceMsOf(cookie: Cookie, ttlMs: number): number {
  const lifetimeMs = cookie.expires ? Number(cookie.originalMaxAge) : ttlMs;
  return lifetimeMs > 0 && lifetimeMs < Infinity ? Math.floor(Math.min(graceMsMax, graceShare * lifetimeMs)) : 0;
}

/** Whether a session that ends at `keptMs` ends neither before `dueMs` nor more than a grace after it. */
export const covers = (keptMs: number, dueMs: number, graceMs: number): boolean =>
  graceMs > 0 && keptMs >= dueMs && keptMs <= dueMs + graceMs + driftMs;

/** The cookie to store for a session that ends at this wall time. */
export const keptUntil = (cookie: Cookie, keptMs: number): Cookie =>
  cookie.expires ? { ...cookie, expires: new Date(keptMs).toISOString() } : { ...cookie, keptUntil: keptMs };

/** @returns undefined if the session has ended. A TTL can end late, as after an election. */
export function readRecord(text: string | undefined): SessionRecord | undefined {
  if (text === undefined) return undefined;
  const data = JSON.parse(text) as SessionData;
  const cookie = cookieOf(data);
  if (cookie.expires && !(expiryMs(cookie) > systemWall.wallMs())) return undefined;
  // A caller that stored it again would restart the TTL, which this time would then not describe.
  if ('keptUntil' in cookie) delete (data.cookie as { keptUntil?: number }).keptUntil;
  return { data, cookie };
}

/** Whether two cookies differ in nothing but the time at which they were extended. */
export function sameSettings(a: Cookie, b: Cookie): boolean {
  return Object.keys({ ...a, ...b }).every((name) => {
    if (name === 'originalMaxAge') return Math.abs(Number(a[name] ?? 0) - Number(b[name] ?? 0)) <= driftMs;
    if (name === 'expires' || name === 'keptUntil') return true;
    return a[name] === b[name] || JSON.stringify(a[name]) === JSON.stringify(b[name]);
  });
}

/** Whether two sessions, in JSON, differ in nothing but the time at which they were extended. */
export function sameContent(first: string | undefined, second: string): boolean {
  if (first === undefined) return false;
  const [a, b] = [first, second].map((text) => {
    const { cookie, ...data } = JSON.parse(text) as StoredSession;
    // Fastify also records the expiry with which it has loaded the session.
    return { data: JSON.stringify(data), cookie: { ...cookie, originalExpires: undefined } };
  });
  return a!.data === b!.data && sameSettings(a!.cookie, b!.cookie);
}
