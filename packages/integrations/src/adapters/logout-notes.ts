import session from 'express-session';
import type { Kv, Range } from '@coterie/kv';
import { monotonicNow } from '@coterie/system';

/** How long a logout is remembered. */
const noteTtlMs = 600_000;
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
    if (atMs - origin.atMs > noteTtlMs / 2) compare.push(kv.cmp.version(id, '>', 0));
    const { succeeded, revision } = await kv.txn({ compare, success: [kv.op.put(id, text, { ttlMs })] });
    if (succeeded) this.#origins.set(copy, { id, revision, atMs });
  }

  /** Deletes a session. One that has just expired gets a note too, because a request may still have a copy. */
  logOut(id: string): Promise<unknown> {
    const { op } = this.#kv;
    return this.#kv.txn({ success: [op.delete(id), op.put(noteKey(id), noteText, { ttlMs: noteTtlMs })] });
  }
}
