import type { CommandFilter } from '@coterie/raft';
import {
  commandFormat,
  commandTag,
  getU48,
  nonceLength,
  replicatedLimits,
  sequencedHeadBytes,
} from '@coterie/kv/commands';
import type { SessionListener } from '@coterie/session';

/** The bytes before the nonce: format, tag and length. */
const openingHeadBytes = 3;

/** Consecutive sequences of one session that the leader has accepted. */
interface Run {
  readonly first: number;
  last: number;
}

/** A command that apply has left for a later entry. */
interface Postponed {
  readonly session: number;
  readonly sequence: number;
  readonly times: number;
}

/**
 * Lets a leader drop resent commands that it has already accepted.
 *
 * A session's commands apply in sequence. Dropping one is safe only if its predecessors were accepted or applied too,
 * so the filter remembers the latest unbroken run. If the run's first command applies, so do the others. If there is a
 * gap before it, or apply postpones a command, the run is forgotten and its resends are accepted. So every command of a
 * remembered run has been applied or will be.
 */
export class DuplicateFilter implements CommandFilter, SessionListener {
  readonly #runs = new Map<number, Run>();
  /** Nonces of sessions that are being opened. */
  readonly #openings = new Set<string>();
  readonly #postponed = new Map<number, Postponed>();
  /** The most often postponed command. If every postponed command started an entry, the work would be unbounded. */
  #oldest: Postponed | undefined;

  take(command: Uint8Array): boolean {
    if (isOpening(command)) return this.#takeOpening(command);
    if (!isSequenced(command)) return true;
    const session = getU48(command, 2);
    const sequence = getU48(command, 8);
    const run = this.#runs.get(session);
    if (run === undefined || sequence < run.first || sequence > run.last + 1) {
      this.#begin(session, sequence);
      return true;
    }
    if (sequence <= run.last) return false;
    run.last = sequence;
    return true;
  }

  /** A session's id is the index of its entry, so a second open command in that entry would have to be resent. */
  oncePerEntry(command: Uint8Array): boolean {
    return isOpening(command);
  }

  /** Apply never postpones the first command of an entry. */
  startsEntry(command: Uint8Array): boolean {
    const oldest = this.#oldest;
    if (oldest === undefined || !isSequenced(command)) return false;
    return getU48(command, 2) === oldest.session && getU48(command, 8) === oldest.sequence;
  }

  /** No session has the id 0. */
  sourceOf(command: Uint8Array): number | undefined {
    if (isOpening(command)) return 0;
    return isSequenced(command) ? getU48(command, 2) : undefined;
  }

  forget(): void {
    this.#postponed.clear();
    this.#oldest = undefined;
    this.#runs.clear();
    this.#openings.clear();
  }

  /**
   * Keeps the run if it contains the expected command. Apply then refused an earlier copy, from a run after a gap or
   * from an earlier term. One lost frame causes up to a thousand such refusals in as many entries, and the resend must
   * not be accepted again for each of them.
   */
  gap(session: number, expected: number, refused: number): void {
    if (refused === expected) {
      const postponed = { session, sequence: refused, times: (this.#postponed.get(session)?.times ?? 0) + 1 };
      this.#postponed.set(session, postponed);
      if (postponed.times > (this.#oldest?.times ?? 0)) this.#oldest = postponed;
    }
    const run = this.#runs.get(session);
    if (run === undefined) return;
    const comes = refused !== expected && run.first <= expected && expected <= run.last;
    if (!comes) this.#runs.delete(session);
  }

  opened(nonce: string, session: number | undefined): void {
    this.#openings.delete(nonce);
    // Commands for a session that arrived before it was opened cannot be genuine.
    if (session !== undefined) this.#runs.delete(session);
  }

  ended(session: number): void {
    this.settled(session, Infinity);
    this.#runs.delete(session);
  }

  /** Released programs may call this without arguments. No session has the id 0. */
  settled(session = 0, sequence = 0): void {
    if (sequence < (this.#postponed.get(session)?.sequence ?? Infinity)) return;
    this.#postponed.delete(session);
    if (this.#oldest?.session === session) this.#oldest = undefined;
  }

  rebound(): void {}

  #takeOpening(command: Uint8Array): boolean {
    const nonce = String.fromCharCode(...command.subarray(-nonceLength));
    if (this.#openings.has(nonce)) return false;
    if (this.#openings.size >= replicatedLimits.sessions) this.#openings.clear();
    this.#openings.add(nonce);
    return true;
  }

  #begin(session: number, sequence: number): void {
    // No more sessions can be live, so some runs are stale. Forgetting too much is safe.
    if (this.#runs.size >= replicatedLimits.sessions && !this.#runs.has(session)) this.forget();
    this.#runs.set(session, { first: sequence, last: sequence });
  }
}

function isOpening(command: Uint8Array): boolean {
  const whole = command.length === openingHeadBytes + nonceLength;
  return whole && command[0] === commandFormat && command[1] === commandTag.openSession;
}

/**
 * Whether apply will sequence this command or report why not. It does so for a write with any body. A skip or close
 * command with trailing bytes is unreadable, and is not reported.
 */
function isSequenced(command: Uint8Array): boolean {
  if (command[0] !== commandFormat) return false;
  if (command[1] === commandTag.skip || command[1] === commandTag.closeSession)
    return command.length === sequencedHeadBytes;
  return command[1] === commandTag.write && command.length >= sequencedHeadBytes;
}
