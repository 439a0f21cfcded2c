import { invalidWrite } from '@coterie/errors';
import type { AnyKv } from '@coterie/kv';
import { isDuration } from '../kernel/arguments.js';
import { keyOf } from '../kernel/names.js';
import { sessionsOf } from '../kernel/sessions.js';

/** What the package `node-cron` asks before each run of a task with `distributed: true`. */
export interface RunCoordinator {
  shouldRun(key: string, ttlMs: number): Promise<boolean>;
}

/** A run is asked for by all processes within this: their clocks differ, and some are slow. */
const leastMs = 60_000;
/** The longest TTL of a lease, about 285 years. */
const mostMs = 9_000_000_000_000;

/**
 * Lets tasks of `node-cron` run on one process of the cluster: `setRunCoordinator(createRunCoordinator(peer))`.
 *
 * Whoever asks first for a run has it, for good: it is not run again when that process dies. `createCron` can do more.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function createRunCoordinator(kv: AnyKv): RunCoordinator {
  const { member } = sessionsOf(kv);
  const texts = kv.withEncoding({ key: 'utf8', value: 'utf8' });
  return {
    async shouldRun(key, ttlMs) {
      if (!isDuration(ttlMs)) throw invalidWrite('ttlMs', 'must be a number from 0 on');
      const ttl = Math.min(mostMs, Math.max(leastMs, Math.ceil(ttlMs)));
      const { ok } = await texts.put(keyOf('node-cron', key), member, { ifRevision: 0, ttlMs: ttl });
      return ok;
    },
  };
}
