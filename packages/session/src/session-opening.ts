import { invariant } from '@coterie/errors';
import type { Random } from '@coterie/raft';
import { encodeOpenSession, nonceLength, ownerLength } from '@coterie/kv/commands';

/**
 * The nonce prefix of a data directory.
 *
 * @param drawn hexadecimal digits that are unique to the directory
 */
export function ownerOf(drawn: string): string {
  return Buffer.from(drawn.slice(0, 2 * ownerLength), 'hex').toString('latin1');
}

/**
 * Opens a session, from the first attempt until the log answers.
 *
 * Each session has a new nonce. All attempts use the same one, so an attempt that was only delayed opens no second
 * session.
 */
export class SessionOpening {
  readonly #random: Random;
  readonly #owner: string;
  #nonce: string | undefined;
  #latest: string | undefined;

  /** @param owner the nonce prefix; see `ownerLength` */
  constructor(random: Random, owner = '') {
    this.#random = random;
    this.#owner = owner.slice(0, ownerLength);
  }

  /** Undefined when no session is being opened. */
  get nonce(): string | undefined {
    return this.#nonce;
  }

  /** Like `nonce`, but still set after the session has opened. */
  get latest(): string | undefined {
    return this.#latest;
  }

  begin(): Uint8Array {
    let nonce = this.#owner;
    while (nonce.length < nonceLength) nonce += String.fromCharCode(this.#random.nextInt(256));
    this.#nonce = nonce;
    this.#latest = nonce;
    return this.again();
  }

  again(): Uint8Array {
    invariant(this.#nonce !== undefined, 'a session is being opened');
    return encodeOpenSession(this.#nonce);
  }

  done(): void {
    this.#nonce = undefined;
  }
}
