import { randomBytes } from 'node:crypto';

/** Cryptographically secure random bytes from the operating system. */
export const systemRandomBytes = (length: number): Uint8Array => randomBytes(length);
