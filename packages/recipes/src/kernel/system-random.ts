/** A random number that is at least 0 and less than 1. */
export const systemRandom = (): number => Math.random();
