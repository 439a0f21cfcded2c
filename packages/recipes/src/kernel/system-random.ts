import { randomBytes } from 'node:crypto';
/** A random number that is at least 0 and less than 1. */
export const systemRandom = (): number => Math.random();

/** Cryptographically secure random bytes from the operating system. */
export const systemRandomBytes = (length: number): Uint8Array => randomBytes(length);
