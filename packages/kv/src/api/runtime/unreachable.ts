const ends = new FinalizationRegistry<() => void>((end) => end());

/**
 * Calls `end` some time after the application drops an object without closing it, as
 * `(await kv.iterate(range).next()).value` does.
 *
 * No limit may rely on this, because the timing of garbage collection is not guaranteed.
 *
 * @param end must not reference the object
 */
export function onceUnreachable(held: object, end: () => void): void {
  ends.register(held, end);
}
