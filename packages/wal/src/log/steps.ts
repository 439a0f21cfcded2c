/** Incremental work. At each `yield`, a few milliseconds apart, the caller may yield to the event loop. */
export type Steps<T> = Generator<undefined, T, undefined>;

/** Bytes of a log that are read in one step. */
export const stepBytes = 1024 * 1024;

/** Runs all steps without a pause. */
export function atOnce<T>(steps: Steps<T>): T {
  for (;;) {
    const { done, value } = steps.next();
    if (done === true) return value;
  }
}

/** Runs the steps, and awaits `pause` between them. */
export async function withPauses<T>(steps: Steps<T>, pause: () => Promise<void>): Promise<T> {
  for (;;) {
    const { done, value } = steps.next();
    if (done === true) return value;
    await pause();
  }
}
