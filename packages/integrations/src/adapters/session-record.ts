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

/** A session's cookie as plain data. */
export interface Cookie extends Readonly<Record<string, unknown>> {
  readonly expires?: Date | string | null | undefined;
}

/** In wall time: when a session was due to end as it was written, and until when it is kept. */
export type Grace = readonly [dueMs: number, keptMs: number];

/** A stored session that has not ended. */
export interface SessionRecord {
  readonly data: SessionData;
  readonly cookie: Cookie;
  readonly grace: Grace | undefined;
}

export const expiryMs = (cookie: StoredSession['cookie']): number => new Date(cookie?.expires ?? NaN).getTime();

export function timeLeftMs(cookie: StoredSession['cookie']): number | undefined {
  return cookie?.expires ? expiryMs(cookie) - systemWall.wallMs() : undefined;
}

/** A copy of a session's cookie. */
export function cookieOf(data: StoredSession): Cookie {
  const cookie = data.cookie as (Cookie & { toJSON?: () => Cookie }) | undefined;
  return { ...(cookie?.toJSON?.() ?? cookie) };
}

/** The grace of a session that is written now. `ttlMs` is the lifetime of a cookie without an expiry. */
export function newGrace(cookie: Cookie, ttlMs: number): Grace | undefined {
  const lifetimeMs = cookie.expires ? Number(cookie.originalMaxAge) : ttlMs;
  if (!(lifetimeMs > 0 && lifetimeMs < Infinity)) return undefined;
  const dueMs = cookie.expires ? expiryMs(cookie) : systemWall.wallMs() + ttlMs;
  return [dueMs, dueMs + Math.floor(Math.min(graceMsMax, graceShare * lifetimeMs))];
}

/** Whether a session that is stored with this grace ends neither before `dueMs` nor more than a grace after it. */
export const covers = (grace: Grace | undefined, dueMs: number): boolean =>
  grace !== undefined && dueMs >= grace[0] - driftMs && dueMs <= grace[1];

/** The stored `expires` includes the grace, so that a process of 0.9.0 does not end the session early. */
export function recordText(data: StoredSession, cookie: Cookie, grace: Grace | undefined): string {
  const kept = grace && { grace, expires: cookie.expires && new Date(grace[1]) };
  return JSON.stringify({ ...data, cookie: { ...cookie, ...kept } });
}

/** @returns undefined if the session has ended. A TTL can end late, as after an election. */
export function readRecord(text: string | undefined): SessionRecord | undefined {
  if (text === undefined) return undefined;
  const data = JSON.parse(text) as SessionData;
  if (!((timeLeftMs(data.cookie) ?? Infinity) > 0)) return undefined;
  const { grace, ...cookie } = (data.cookie ?? {}) as { grace?: Grace; expires?: Cookie['expires'] };
  if (grace === undefined) return { data, cookie, grace };
  // The application gets the expiry that it has stored, but never one in the past.
  if (cookie.expires && grace[0] > systemWall.wallMs()) cookie.expires = new Date(grace[0]).toISOString();
  return { data: Object.assign(data, { cookie: { ...cookie } }), cookie, grace };
}

/** Whether two cookies differ in nothing but the time at which they were extended. */
export function sameSettings(a: Cookie, b: Cookie): boolean {
  return Object.keys({ ...a, ...b }).every((name) => {
    if (name === 'originalMaxAge') return Math.abs(Number(a[name] ?? 0) - Number(b[name] ?? 0)) <= driftMs;
    return name === 'expires' || a[name] === b[name] || JSON.stringify(a[name]) === JSON.stringify(b[name]);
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
