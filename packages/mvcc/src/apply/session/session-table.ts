import { invariant } from '@coterie/errors';
import {
  ByteReader,
  ByteWriter,
  type CommandOutcome,
  corrupt,
  nonceLength,
  ownerLength,
  readOutcome,
  replicatedLimits,
  writeOutcome,
} from '@coterie/kv/commands';
import { OutcomeCache } from './outcome-cache.js';
import type { KeptOutcome, SessionLookup } from '@coterie/session';

const format = 1;

interface Session {
  readonly id: number;
  readonly nonce: string;
  /** The highest sequence applied. */
  last: number;
  /** Outcomes below this sequence are no longer needed. */
  ackedBelow: number;
  /** Log time of the last command. */
  contactMs: number;
  readonly outcomes: OutcomeCache;
}

/** How a command's sequence relates to its session. */
export type Place = 'next' | 'duplicate' | 'gap' | 'no-session';

/**
 * The exactly-once sessions of the cluster. This is replicated state that only apply changes.
 *
 * A session's id is the index of the entry that opens it, so ids are never reused, and a command with an unknown id is
 * refused permanently. The commands of a session apply in sequence, without gaps, once each (Raft thesis §6.3).
 */
export class SessionTable implements SessionLookup {
  /** In the order of opening, which is the order of ids, on every member. */
  readonly #sessions = new Map<number, Session>();
  readonly #byNonce = new Map<string, Session>();
  /** By the nonce's prefix, in the order of opening. */
  readonly #byOwner = new Map<string, Set<Session>>();

  /** @throws CoterieError ERR_CORRUPT */
  static decode(bytes: Uint8Array): SessionTable {
    const table = new SessionTable();
    if (bytes.length === 0) return table;
    const from = new ByteReader(bytes);
    const found = from.u8();
    if (found !== format) throw corrupt(`format ${found} of a session table`);
    for (let count = from.uint(); count > 0; count--) {
      const session = readSession(from);
      if (table.has(session.id) || table.find(session.nonce) !== undefined)
        throw corrupt('a session stands here twice');
      table.#add(session);
    }
    from.end();
    return table;
  }

  encode(): Uint8Array {
    const out = new ByteWriter(1024);
    out.u8(format);
    out.uint(this.#sessions.size);
    for (const session of this.#sessions.values()) {
      out.uint(session.id);
      out.text(session.nonce);
      out.uint(session.last);
      out.uint(session.ackedBelow);
      out.f64(session.contactMs);
      out.uint(session.outcomes.count);
      for (const outcome of session.outcomes) writeOutcome(out, outcome);
    }
    return out.finish();
  }

  get size(): number {
    return this.#sessions.size;
  }

  get full(): boolean {
    return this.#sessions.size >= replicatedLimits.sessions;
  }

  has(session: number): boolean {
    return this.#sessions.has(session);
  }

  find(nonce: string): number | undefined {
    return this.#byNonce.get(nonce)?.id;
  }

  lastSequence(session: number): number {
    return this.#sessions.get(session)?.last ?? 0;
  }

  outcome(id: number, sequence: number): KeptOutcome {
    const session = this.#sessions.get(id);
    if (session === undefined || sequence > session.last) return 'not-seen';
    return session.outcomes.at(session.last - sequence) ?? 'gone';
  }

  /** @returns the id, or undefined when there are too many sessions */
  open(nonce: string, index: number, nowMs: number): number | undefined {
    invariant(!this.#sessions.has(index), 'one session a log entry', { index });
    if (this.full) return undefined;
    this.#add({ id: index, nonce, last: 0, ackedBelow: 1, contactMs: nowMs, outcomes: new OutcomeCache() });
    return index;
  }

  /** Classifies a command by its sequence. Any result counts as contact with the session. */
  place(id: number, sequence: number, ackedBelow: number, nowMs: number): Place {
    const session = this.#sessions.get(id);
    if (session === undefined) return 'no-session';
    this.#recordContact(session, ackedBelow, nowMs);
    if (sequence <= session.last) return 'duplicate';
    return sequence === session.last + 1 ? 'next' : 'gap';
  }

  /** @returns false when there is no such session */
  touch(id: number, ackedBelow: number, nowMs: number): boolean {
    const session = this.#sessions.get(id);
    if (session === undefined) return false;
    this.#recordContact(session, ackedBelow, nowMs);
    return true;
  }

  /** Advances a session to its next sequence, and stores that command's outcome. */
  advance(id: number, outcome: CommandOutcome): void {
    const session = this.#sessions.get(id);
    invariant(session !== undefined, 'a command applies in a live session', { session: id });
    session.last++;
    session.outcomes.push(outcome);
  }

  /** Ends a session that had no contact for the TTL. @returns whether it ended */
  end(id: number, nowMs: number): boolean {
    const session = this.#sessions.get(id);
    if (session === undefined || !expired(session, nowMs)) return false;
    this.close(id);
    return true;
  }

  /** Ends a session regardless of its last contact. */
  close(id: number): void {
    const session = this.#sessions.get(id);
    invariant(session !== undefined, 'a session that ends is there', { session: id });
    this.#sessions.delete(id);
    this.#byNonce.delete(session.nonce);
    const owner = ownerIn(session.nonce);
    const others = this.#byOwner.get(owner);
    others?.delete(session);
    if (others?.size === 0) this.#byOwner.delete(owner);
  }

  /**
   * The sessions to evict for a new one: those of an earlier process on the same data directory. If there are none and
   * the table is full, it is the longest-idle session, provided that it has been idle for minutes.
   */
  toEvict(nonce: string, nowMs: number): readonly number[] {
    const left = [...(this.#byOwner.get(ownerIn(nonce)) ?? [])].map(({ id }) => id);
    if (left.length > 0 || !this.full) return left;
    let idlest: Session | undefined;
    for (const session of this.#sessions.values()) {
      if (idlest === undefined || session.contactMs < idlest.contactMs) idlest = session;
    }
    if (idlest === undefined || nowMs - idlest.contactMs < replicatedLimits.sessionSilentMs) return left;
    return [idlest.id];
  }

  /** The first `max` sessions that may be ended at this log time. */
  expired(nowMs: number, max: number): readonly number[] {
    const ids: number[] = [];
    for (const session of this.#sessions.values()) {
      if (ids.length >= max) break;
      if (expired(session, nowMs)) ids.push(session.id);
    }
    return ids;
  }

  #recordContact(session: Session, ackedBelow: number, nowMs: number): void {
    session.contactMs = nowMs;
    if (ackedBelow <= session.ackedBelow) return;
    // An acknowledgement of sequences that were never applied must not discard future outcomes.
    session.ackedBelow = Math.min(ackedBelow, session.last + 1);
    session.outcomes.trim(session.last + 1 - session.ackedBelow);
  }

  #add(session: Session): void {
    this.#sessions.set(session.id, session);
    this.#byNonce.set(session.nonce, session);
    const owner = ownerIn(session.nonce);
    const others = this.#byOwner.get(owner);
    if (others === undefined) this.#byOwner.set(owner, new Set([session]));
    else others.add(session);
  }
}

function ownerIn(nonce: string): string {
  return nonce.slice(0, ownerLength);
}

function expired(session: Session, nowMs: number): boolean {
  return nowMs - session.contactMs >= replicatedLimits.sessionTtlMs;
}

function readSession(from: ByteReader): Session {
  const session = {
    id: from.uint(),
    nonce: from.text(nonceLength),
    last: from.uint(),
    ackedBelow: from.uint(),
    contactMs: from.f64(),
    outcomes: new OutcomeCache(),
  };
  if (session.nonce.length !== nonceLength) throw corrupt('a nonce is too short');
  if (!Number.isFinite(session.contactMs)) throw corrupt(`log time ${session.contactMs}`);
  const count = from.uint();
  for (let more = count; more > 0; more--) session.outcomes.push(readOutcome(from));
  if (session.outcomes.count !== count) throw corrupt('a session keeps more than it may');
  return session;
}
