import { Histogram } from './histogram.js';

/** The most job, service or namespace names that get series of their own, per store and metric. */
export const metricNamesMax = 100;
/** The label value that all further names share. */
const overflowName = '(other)';
/** The most namespaces with jobs whose counts are added up, per queue name. */
export const countedNamespacesMax = 10_000;
/** Nothing reports that a tenant's namespace was deleted, so its last counts leave the sum after this time. */
export const countsKeptMs = 3_600_000;

type JobCounts = Readonly<Record<string, number>>;

const durationBounds = [0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10, 30, 60, 300];

/** The number of operations by result, and their durations. */
export class OperationMeter {
  readonly results = { ok: 0, error: 0 };
  readonly seconds = new Histogram(durationBounds);

  record(ok: boolean, durationMs: number): void {
    this.results[ok ? 'ok' : 'error']++;
    this.seconds.record(durationMs / 1000);
  }
}

/** Meters by a name that the application chooses. Names may be generated, so their number is limited. */
export class NamedMeters<M = OperationMeter> {
  readonly byName = new Map<string, M>();
  readonly #Meter: new () => M;

  constructor(Meter = OperationMeter as unknown as new () => M) {
    this.#Meter = Meter;
  }

  of(name: string): M {
    const key = this.byName.has(name) || this.byName.size < metricNamesMax ? name : overflowName;
    let meter = this.byName.get(key);
    if (meter === undefined) this.byName.set(key, (meter = new this.#Meter()));
    return meter;
  }
}

/** What one process has done with the job queues of one name, in all namespaces. */
export class QueueMeter {
  /** Handler calls that returned or threw. */
  readonly attempts = new OperationMeter();
  /** Jobs that were stored as failed. */
  failed = 0;
  /** Jobs whose lease was lost. */
  lost = 0;
  /** The sum of the last `counts()` of each namespace. */
  counts: JobCounts | undefined;
  /** The revision that the last one was read at. */
  countsRevision?: number;
  /** The terms of that sum, least recently counted first. Empty queues need no entry. */
  readonly #byNamespace = new Map<string, { readonly counts: JobCounts; readonly atMs: number }>();

  recordCounts(namespace: string, counts: JobCounts, revision: number, nowMs: number): void {
    this.#forget(namespace);
    this.#add(counts, 1);
    this.countsRevision = revision;
    if (Object.values(counts).some((jobs) => jobs > 0)) this.#byNamespace.set(namespace, { counts, atMs: nowMs });
    for (const [oldest, { atMs }] of this.#byNamespace) {
      if (this.#byNamespace.size <= countedNamespacesMax && nowMs - atMs < countsKeptMs) break;
      this.#forget(oldest);
    }
  }

  #forget(namespace: string): void {
    this.#add(this.#byNamespace.get(namespace)?.counts ?? {}, -1);
    this.#byNamespace.delete(namespace);
  }

  #add(counts: JobCounts, sign: 1 | -1): void {
    const sum = { ...this.counts };
    for (const [state, jobs] of Object.entries(counts)) sum[state] = (sum[state] ?? 0) + sign * jobs;
    this.counts = sum;
  }
}

/** The waits and losses of one kind of lock. */
export class LockMeter {
  /** Finished waits. A failed one timed out, was aborted, or lost its session. */
  readonly waits = new OperationMeter();
  waiting = 0;
  lost = 0;

  beginWait(): void {
    this.waiting++;
  }

  endWait(acquired: boolean, durationMs: number): void {
    this.waiting--;
    this.waits.record(acquired, durationMs);
  }
}

/** The state of an open configuration client. */
export interface ConfigReading {
  readonly namespace: string;
  /** 0 without a release. */
  readonly version: number;
  readonly stale: boolean;
}

/** What the recipes on one store have counted in this thread. Recipes write it, and the store's handle reports it. */
export class RecipeMeter {
  readonly locks = {
    mutex: new LockMeter(),
    rw: new LockMeter(),
    semaphore: new LockMeter(),
    election: new LockMeter(),
  };
  readonly cronRuns = new NamedMeters();
  /** One entry per open cron job whose record is in the future. */
  readonly suspendedCronJobs = new Set<{ readonly name: string }>();
  readonly registryCalls = new NamedMeters();
  readonly queues = new NamedMeters(QueueMeter);
  /** One entry per open configuration client. */
  readonly configClients = new Set<() => ConfigReading>();
  /** On a shared peer: sends the meter to the host's engine, which reports all processes. Never rejects. */
  flush?: () => Promise<void>;
}

const meters = new WeakMap<object, RecipeMeter>();

/**
 * Returns the meter of a store. All its views have the same `Place.store`, and so share the meter.
 *
 * @param sharedWith whose meter the store gets, if it has none yet
 */
export function recipeMeterOf(store: object, sharedWith?: object): RecipeMeter {
  let meter = meters.get(store);
  if (meter === undefined) meters.set(store, (meter = sharedWith ? recipeMeterOf(sharedWith) : new RecipeMeter()));
  return meter;
}
