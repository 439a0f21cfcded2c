import { metricNamesMax, type ConfigReading, type OperationMeter, type RecipeMeter } from '@coterie/kv';
import { sample, type Readings } from './catalog.js';

type Operations = readonly (readonly [string, OperationMeter])[];

/** The metrics of the recipes that run on one peer's handle. */
export function recipeReadings(meter: RecipeMeter): Readings {
  const locks = Object.entries(meter.locks);
  const waits: Operations = locks.map(([kind, lock]) => [kind, lock.waits]);
  const runs = [...meter.cronRuns.byName];
  const suspended = new Set([...meter.suspendedCronJobs].map(({ name }) => name));
  const calls = [...meter.registryCalls.byName];
  const queues = [...meter.queues.byName];
  const attempts: Operations = queues.map(([name, queue]) => [name, queue.attempts]);
  const configs = oldestConfigs(meter);
  return {
    coterie_lock_waits_total: results('kind', waits),
    coterie_lock_wait_duration_seconds: durations('kind', waits),
    coterie_lock_waiters: locks.map(([kind, { waiting }]) => sample(waiting, { kind })),
    coterie_locks_lost_total: locks.map(([kind, { lost }]) => sample(lost, { kind })),
    // Prometheus reserves the label `job`, and Kubernetes scrape configurations set `service` and `namespace`.
    coterie_cron_runs_total: results('cron_job', runs),
    coterie_cron_run_duration_seconds: durations('cron_job', runs),
    coterie_cron_suspended: [...suspended].slice(0, metricNamesMax).map((name) => sample(1, { cron_job: name })),
    coterie_queue_attempts_total: results('queue', attempts),
    coterie_queue_attempt_duration_seconds: durations('queue', attempts),
    coterie_queue_jobs_failed_total: queues.map(([queue, { failed }]) => sample(failed, { queue })),
    coterie_queue_jobs_lost_total: queues.map(([queue, { lost }]) => sample(lost, { queue })),
    // Further queues share one meter, which has the counts of only one of them.
    coterie_queue_jobs: queues
      .slice(0, metricNamesMax)
      .flatMap(([queue, { counts = {} }]) => Object.entries(counts).map(([state, n]) => sample(n, { queue, state }))),
    coterie_registry_calls_total: results('callee', calls),
    coterie_registry_call_duration_seconds: durations('callee', calls),
    coterie_config_version: configs.map(({ namespace, version }) => sample(version, { config: namespace })),
    coterie_config_stale: configs.map(({ namespace, stale }) => sample(stale, { config: namespace })),
  };
}

function results(label: string, operations: Operations): NonNullable<Readings['coterie_cron_runs_total']> {
  return operations.flatMap(([name, meter]) =>
    Object.entries(meter.results).map(([result, count]) => sample(count, { [label]: name, result })),
  );
}

function durations(label: string, operations: Operations): NonNullable<Readings['coterie_cron_run_duration_seconds']> {
  return operations.map(([name, { seconds }]) => ({ labels: { [label]: name }, ...seconds.value() }));
}

/** Merges the clients of each namespace into the least up-to-date view. */
function oldestConfigs({ configClients }: RecipeMeter): readonly ConfigReading[] {
  const merged = new Map<string, ConfigReading>();
  for (const read of configClients) {
    const { namespace, version, stale } = read();
    const other = merged.get(namespace);
    if (other === undefined && merged.size >= metricNamesMax) continue;
    const lowest = Math.min(version, other?.version ?? version);
    merged.set(namespace, { namespace, version: lowest, stale: stale || other?.stale === true });
  }
  return [...merged.values()];
}
