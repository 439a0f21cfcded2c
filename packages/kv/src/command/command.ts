import type { LeaseHandle, WriteRequest } from './operation.js';

/**
 * One command of a log entry.
 *
 * `session` is the id of an open session, and `sequence` the command's number in it, from 1. `ackedBelow` is the lowest
 * sequence whose outcome the proposer still needs, so earlier outcomes can be discarded.
 */
export type Command =
  | { readonly kind: 'openSession'; readonly nonce: string }
  | {
      readonly kind: 'write';
      readonly session: number;
      readonly sequence: number;
      readonly ackedBelow: number;
      readonly request: WriteRequest;
    }
  | { readonly kind: 'skip'; readonly session: number; readonly sequence: number; readonly ackedBelow: number }
  | { readonly kind: 'touch'; readonly session: number; readonly ackedBelow: number }
  | { readonly kind: 'endSession'; readonly session: number }
  /** Ends the session of a closing process, after all its earlier commands. Needs the feature level `endings`. */
  | {
      readonly kind: 'closeSession';
      readonly session: number;
      readonly sequence: number;
      readonly ackedBelow: number;
    }
  | { readonly kind: 'expireLeases'; readonly leases: readonly LeaseHandle[] }
  /** Advances the revision beyond any that a lost majority may have issued. Needs the feature level `endings`. */
  | { readonly kind: 'raiseRevision'; readonly by: number };

/** The version of the encoding, the first byte of each command. */
export const commandFormat = 1;

/** The length of a session's random nonce, at one byte per character. Equal nonces would share one session. */
export const nonceLength = 16;

/**
 * The leading characters of a nonce, which identify the process's data directory. Only one process uses a directory at
 * a time, so another session with the same prefix was left by a killed process.
 */
export const ownerLength = 8;

/** The second byte of a command. */
export const commandTag = {
  openSession: 1,
  write: 2,
  skip: 3,
  touch: 4,
  endSession: 5,
  expireLeases: 6,
  closeSession: 7,
  raiseRevision: 8,
} as const;

/** Format and tag, then session, sequence and ackedBelow in six bytes each. The fixed size allows updates in place. */
export const sequencedHeadBytes = 20;
