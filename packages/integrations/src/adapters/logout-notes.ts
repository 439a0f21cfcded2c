import session from 'express-session';
import { hasCode } from '@coterie/errors';
import type { Kv, Range } from '@coterie/kv';
import { monotonicNow } from '@coterie/system';

/** How long a logout is remembered. */
const noteTtlMs = 600_000;
/** A younger copy finds the note of its logout, even if its save takes a while to commit. */
const youngCopyMs = noteTtlMs - 30_000;
/** Release 0.9.0 reads this as an expired session. It is shorter than any session, so a full store accepts a logout. */
const noteText = '{"cookie":{"expires":1}}';
const noteKey = (id: string): string => `\0${id}`;

/** All keys but the notes. */
export const sessionKeys: Range = { gte: '\x01' };

/** What was stored when a request loaded or saved its copy of a session. */
interface Origin {
  readonly id: string;
  readonly revision: number;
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
      if (copy instanceof session.Session) this.#origins.set(copy, { id, revision, atMs });
      return;
    }
    const compare = [kv.cmp.modRevision(noteKey(id), '<', origin.revision)];
    // The note of an old copy's logout may be gone.
    if (atMs - origin.atMs > youngCopyMs) compare.push(kv.cmp.version(id, '>', 0));
    const { succeeded, revision } = await kv.txn({ compare, success: [kv.op.put(id, text, { ttlMs })] });
    if (succeeded) this.#origins.set(copy, { id, revision, atMs });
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
