import type { Call } from '../kernel/call.js';
import type { Sessions } from '../kernel/sessions.js';
import type { StoredRegistration } from './registration.js';

/** The registrations of this process, by session and by namespace, service and id. */
const owners = new WeakMap<Sessions, Map<string, StoredRegistration>>();

/**
 * Replaces this process's registration of an id. Both would write with the same lease, so the store could not tell them
 * apart: the old one must stop first.
 */
export async function takeOver(
  sessions: Sessions,
  key: string,
  deadline: Call,
  make: () => StoredRegistration,
): Promise<StoredRegistration> {
  const own = owners.get(sessions) ?? new Map<string, StoredRegistration>();
  owners.set(sessions, own);
  for (let last = own.get(key); last !== undefined; last = own.get(key)) {
    await deadline.wait(last.replaced());
    if (own.get(key) === last) own.delete(key);
  }
  const made = make();
  own.set(key, made);
  void made.gone.then(() => {
    if (own.get(key) === made) own.delete(key);
  });
  return made;
}
