import type { AnyKv } from '@coterie/kv';
import { checkDuration } from '../kernel/arguments.js';
import { keyOf } from '../kernel/names.js';
import { sessionsOf } from '../kernel/sessions.js';

/** The interface that `node-cron` consults before each run of a task with `distributed: true`. */
export interface RunCoordinator {
  shouldRun(key: string, ttlMs: number): Promise<boolean>;
}

/** The shortest claim. All processes must ask for a run within it, despite clock skew and delays. */
const claimMsMin = 60_000;
/** The longest TTL of a lease, about 285 years. */
const claimMsMax = 9_000_000_000_000;

/**
 * Makes each run of a `node-cron` task execute in one process: `setRunCoordinator(createRunCoordinator(peer))`.
 *
 * The first process to claim a run keeps it. The run is not repeated if that process crashes; use `createCron` for
 * that.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function createRunCoordinator(kv: AnyKv): RunCoordinator {
  const { member } = sessionsOf(kv);
  const texts = kv.withEncoding({ key: 'utf8', value: 'utf8' });
  return {
    async shouldRun(key, ttlMs) {
      checkDuration(ttlMs, 'ttlMs');
      const ttl = Math.min(claimMsMax, Math.max(claimMsMin, Math.ceil(ttlMs)));
      const { ok } = await texts.put(keyOf('node-cron', key), member, { ifRevision: 0, ttlMs: ttl });
      return ok;
    },
  };
}
