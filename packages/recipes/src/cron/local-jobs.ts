import { isReloadable, type AnyKv, type Logger } from '@coterie/kv';
import { warn } from '../kernel/report.js';
import { placeIn } from '../kernel/unfenced.js';

/** An open job of this process. */
interface LocalJob {
  /** The position of its call of `schedule`. */
  readonly order: number;
  /** Begins to close it. It does not wait for the job's run, which may be the caller. */
  close(): void;
}

/** The newest open job of each store and name. Hot reload may load this module again, so this is global. */
function registry(): { calls: number; readonly stores: WeakMap<object, Map<string, LocalJob>> } {
  const key = Symbol.for('coterie.cron-jobs');
  const global = globalThis as Record<symbol, ReturnType<typeof registry> | undefined>;
  return (global[key] ??= { calls: 0, stores: new WeakMap() });
}

/** Numbers a call of `schedule`. Calls may finish in another order. */
export function nextOrder(): number {
  return registry().calls++;
}

const idOf = (namespace: string, name: string): string => JSON.stringify([namespace, name]);

/** The newest open job of this name in this process. */
export function localJob(kv: AnyKv, name: string): LocalJob | undefined {
  const { store, namespace } = placeIn(kv);
  return registry().stores.get(store)?.get(idOf(namespace, name));
}

/**
 * Registers a job that has begun. On a shared peer, the older of two jobs with one name is closed, because its module
 * was reloaded. Elsewhere both stay, with a warning.
 *
 * @returns a function to call when the job has closed
 */
export function registerJob(kv: AnyKv, name: string, job: LocalJob, logger: Logger | undefined): () => void {
  const place = placeIn(kv);
  const { stores } = registry();
  const jobs = stores.get(place.store) ?? new Map<string, LocalJob>();
  stores.set(place.store, jobs);
  const key = idOf(place.namespace, name);
  const other = jobs.get(key);
  const [older, newer] = other !== undefined && other.order > job.order ? [job, other] : [other, job];
  jobs.set(key, newer);
  if (isReloadable(place)) older?.close();
  else if (older !== undefined) {
    const message = `job '${name}' is scheduled twice in this process, and either function may run: close the older job, or use openSharedPeer, which replaces it`;
    if (logger === undefined) process.emitWarning(message, 'CoterieWarning');
    else warn(logger, { job: name }, message);
  }
  return () => {
    if (jobs.get(key) === job) jobs.delete(key);
  };
}
