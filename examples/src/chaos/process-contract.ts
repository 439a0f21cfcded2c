import type { TlsFiles } from './certificates.js';

/** What a process is started with, as JSON in its first argument. */
export interface ProcessOptions {
  readonly name: string;
  /** Undefined: it has no replica, and is a client of the members. */
  readonly replica?: { readonly host: string; readonly port: number; readonly dataDir: string } | undefined;
  /** The founders' names and addresses. Undefined unless the process is a founder. */
  readonly peers?: Readonly<Record<string, string>> | undefined;
  /** The addresses of a few members, to join or connect through. */
  readonly urls: readonly string[];
  readonly tls?: TlsFiles | undefined;
  /** Of the cluster; undefined: it has none, and all are on one machine. */
  readonly secret?: string | undefined;
  /** Whether a member runs its engine in a worker thread. */
  readonly thread?: boolean | undefined;
  /** The record of this process alone. */
  readonly log: string;
  readonly originNs: string;
  readonly seed: number;
  /** Numbers of clients from here on are its own. */
  readonly clientsFrom: number;
  /** Watches from this revision on; undefined: from now on. */
  readonly watchFrom?: number | undefined;
}

/** How long a silent process keeps what it holds. */
export const ttlMs = 2_000;

/** What a process is asked. Each question is answered once, with its number. */
export interface Asked {
  readonly id: number;
  readonly what: keyof Answers;
  /** Set for `change`. */
  readonly change?: Change | undefined;
}

/** A call of `members`. */
export interface Change {
  readonly kind: 'promote' | 'demote' | 'remove';
  readonly name: string;
}

/** What each question is answered with. */
export interface Answers {
  /** Resolves when all clients have ended what they were doing. */
  readonly rest: null;
  /** Reads every register once more, as a client. */
  readonly read: null;
  /** Writes once more, so that watches know where the end is. */
  readonly mark: number;
  /** The revision that its watch has shown last. */
  readonly watched: number;
  /** Whether its subscription has yet to start, or to resume after a gap. */
  readonly interrupted: boolean;
  /** Keys of locks, elections and leases that are still there. */
  readonly left: readonly string[];
  /** Of its replica; null: it has none. */
  readonly state: { readonly index: number; readonly chain: number } | null;
  /** The members' names, sorted. A learner's name ends with ' (learner)'. */
  readonly members: readonly string[];
  /** Changes the membership, and retries until that succeeds. */
  readonly change: null;
  /** Leaves the cluster, with the same retries. */
  readonly leave: null;
  /** Waits until the peer has stopped, and returns the reason. */
  readonly stopped: string;
  readonly close: null;
}

/** What a process says: answers, and what it does just now, so that faults can be aimed. */
export type Said =
  | { readonly id: number; readonly result: unknown }
  | { readonly id: number; readonly error: string }
  /** It listens; whether there is a leader it does not know yet. */
  | { readonly open: true }
  | { readonly leads: boolean }
  | { readonly holds: boolean }
  | { readonly ready: true };

/**
 * Told to all others before a process is stopped: if the run itself is killed meanwhile, nobody else could wake it up,
 * and it would stand there for ever.
 */
export interface Stopping {
  readonly stopping: number;
}
