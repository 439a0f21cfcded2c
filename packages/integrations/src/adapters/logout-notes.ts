import session from 'express-session';
import { hasCode } from '@coterie/errors';
import { clear, type Compare, type Kv, type Range } from '@coterie/kv';
import { monotonicNow } from '@coterie/system';

/** How long a logout is remembered. */
const noteTtlMs = 600_000;
/** A younger copy finds the note of its logout, even if its save takes a while to commit. */
const youngCopyMs = noteTtlMs - 30_000;
/** Release 0.9.0 reads this as an expired session. It is shorter than any session, so a full store accepts a logout. */
const noteText = '{"cookie":{"expires":1}}';
const noteKey = (id: string): string => `\0${id}`;
/** The note of a `clear`, which logs out every session. No session has an empty id. */
const clearKey = noteKey('');

/** All keys but the notes. */
export const sessionKeys: Range = { gte: '\x01' };

/** What was stored when a request loaded or saved its copy of a session. */
interface Origin {
  readonly id: string;
  readonly revision: number;
  /** A `clear` is compared with this, because saves and touches go on while it runs, and raise `revision`. */
  readonly createRevision: number;
  /** The monotonic clock before the call that showed it. */
  readonly atMs: number;
}

/**
 * Keeps a slow request from undoing a logout. A logout leaves a note, because a missing session may also have expired
 * during the request, and that one must be saved.
 */
export class LogoutNotes {
  readonly #kv: Kv;
  readonly #origins = new WeakMap<object, Origin>();

  constructor(kv: Kv) {
    this.#kv = kv;
  }

  loaded(copy: object, origin: Origin): void {
    this.#origins.set(copy, origin);
  }

  /** Call it when a framework has made its own object from a loaded one. */
  converted(loaded: object, copy: object): void {
    const origin = this.#origins.get(loaded);
    if (origin !== undefined) this.#origins.set(copy, origin);
  }

  /** Stores a session, unless it was logged out after this copy was loaded or saved. */
  async save(copy: object, id: string, text: string, ttlMs: number | undefined): Promise<void> {
    const [kv, origin, atMs] = [this.#kv, this.#origins.get(copy), monotonicNow()];
    if (origin?.id !== id) {
      const { revision } = await kv.put(id, text, { ttlMs });
      // Other objects belong to the caller, who may store the same one again on purpose.
      if (copy instanceof session.Session) this.#origins.set(copy, { id, revision, createRevision: revision, atMs });
      return;
    }
    const isNotCleared = kv.cmp.modRevision(clearKey, '<', origin.createRevision);
    const exists = (): Compare => kv.cmp.version(id, '>', 0);
    const putIf = (compare: Compare) =>
      kv.txn({
        compare: [kv.cmp.modRevision(noteKey(id), '<', origin.revision), compare],
        success: [kv.op.put(id, text, { ttlMs })],
        failure: [kv.op.get(id)],
      });
    // The note of an old copy's logout may be gone.
    let saved = await putIf(atMs - origin.atMs > youngCopyMs ? exists() : isNotCleared);
    // A `clear` that has failed halfway leaves sessions, and their users stay logged in.
    if (!saved.succeeded && saved.results[0] !== undefined) saved = await putIf(exists());
    if (saved.succeeded) this.#origins.set(copy, { ...origin, revision: saved.revision, atMs });
  }

  /** Deletes all sessions. The note is written first, because a large range is deleted in several commits. */
  async logOutAll(): Promise<void> {
    const putNote = (): Promise<unknown> => this.#kv.put(clearKey, noteText, { ttlMs: noteTtlMs });
    // Later writes wait for this call, so it must not fail while the deletion is still running.
    const [noted, cleared] = await Promise.allSettled([putNote(), clear(this.#kv, sessionKeys)]);
    if (cleared.status === 'rejected') throw cleared.reason;
    if (noted.status === 'fulfilled') return;
    // A full store may have space now. If it has none, it refuses to store a session again too.
    await putNote().catch((error: unknown) => {
      if (!hasCode(error, 'ERR_NO_SPACE')) throw error;
    });
  }

  /** Deletes a session. One that has just expired gets a note too, because a request may still have a copy. */
  logOut(id: string): Promise<unknown> {
    const { op } = this.#kv;
    const success = [op.delete(id), op.put(noteKey(id), noteText, { ttlMs: noteTtlMs })];
    return this.#kv.txn({ success }).catch((error: unknown) => {
      // A full store has no space for the note of a session that is gone already.
      if (hasCode(error, 'ERR_NO_SPACE')) return this.#kv.delete(id);
      throw error;
    });
  }
}
