const ends = new FinalizationRegistry<() => void>((end) => end());

/**
 * Calls `end` some time after the application has let go of an object without ending it, as
 * `(await kv.iterate(range).next()).value` does.
 *
 * What bounds such things must not rely on it: the garbage collector comes when it likes.
 *
 * @param end must not hold the object
 */
export function onceUnreachable(held: object, end: () => void): void {
  ends.register(held, end);
}
