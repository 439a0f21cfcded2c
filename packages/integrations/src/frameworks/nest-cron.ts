import { CoterieError, invalid } from '@coterie/errors';
import type { Kv, Logger } from '@coterie/kv';
import { createCron, type CronJob, type CronRun, type JobOptions } from '@coterie/recipes';
import { clearTimeout, setTimeout } from '@coterie/system';
import type { DiscoveryService } from '@nestjs/core';
import { providersOf } from './nest-internals.js';

/** Options of {@link CoterieCron}: those of a cron job, and its name. */
export interface CoterieCronOptions extends JobOptions {
  /** The job's name in the cluster. Default: `Class.method`, so renaming either creates another job. */
  name?: string | undefined;
}

interface Declared extends CoterieCronOptions {
  readonly expression: string;
}

/** By prototype and method name. Metadata on the function would be lost when another decorator wraps it. */
const declarations = new WeakMap<object, Map<string | symbol, readonly Declared[]>>();
/** How long the application's start waits for a quorum. After that, jobs are scheduled in the background. */
const startMs = 2_000;
/** How long a shutdown waits for runs in progress, whose signals it has aborted. */
const stopMs = 10_000;

/** Runs a method of a provider or controller on a schedule, in one process for each run. It receives the `CronRun`. */
export function CoterieCron(expression: string, options: CoterieCronOptions = {}): MethodDecorator {
  return (prototype, method) => {
    const methods = declarations.get(prototype) ?? new Map<string | symbol, readonly Declared[]>();
    declarations.set(prototype, methods.set(method, [...(methods.get(method) ?? []), { ...options, expression }]));
  };
}

/** The jobs of an object's methods. Those of a subclass replace the inherited ones of the same method. */
function jobsOf(object: unknown): Map<string | symbol, readonly Declared[]> {
  if (typeof object !== 'object' || object === null) return new Map();
  return new Map([...jobsOf(Object.getPrototypeOf(object)), ...(declarations.get(object) ?? [])]);
}

/** Schedules the decorated methods of an application. */
export class CronScheduler {
  readonly #kv: Kv;
  readonly #discovery: DiscoveryService;
  readonly #logger: Logger;
  readonly #isEnabled: () => Promise<boolean>;
  readonly #stopping = new AbortController();
  readonly #jobs: Promise<CronJob | undefined>[] = [];

  constructor(kv: Kv, discovery: DiscoveryService, logger: Logger, isEnabled: () => Promise<boolean>) {
    this.#isEnabled = isEnabled;
    this.#kv = kv;
    this.#discovery = discovery;
    this.#logger = logger;
  }

  async onApplicationBootstrap(): Promise<void> {
    const jobs = this.#find();
    if (jobs.size === 0 || !(await this.#isEnabled())) return;
    const cron = createCron(this.#kv, { logger: this.#logger });
    const { signal } = this.#stopping;
    const start = async ([name, { expression, run, options }]: [string, Found]): Promise<void> => {
      const schedule = (timeoutMs?: number): Promise<CronJob | undefined> =>
        cron.schedule(name, expression, run, { ...options, signal, timeoutMs }).catch((error: unknown) => {
          if (error instanceof CoterieError && ['ERR_TIMEOUT', 'ERR_NO_LEADER'].includes(error.code)) return undefined;
          throw error;
        });
      const first = schedule(startMs);
      const retry = async (): Promise<CronJob | undefined> => {
        let job = await first;
        if (job === undefined) this.#logger.warn({ job: name }, 'no quorum yet: scheduling the job in the background');
        while (job === undefined) job = await schedule(10_000);
        return job;
      };
      const report = (error: unknown): undefined => {
        if (!signal.aborted) this.#logger.error({ job: name, error: String(error) }, 'cannot schedule the job');
      };
      this.#jobs.push(retry().catch(report));
      await first;
    };
    await Promise.all([...jobs].map(start));
  }

  async onModuleDestroy(): Promise<void> {
    this.#stopping.abort();
    const closed = Promise.all(this.#jobs.map(async (job) => (await job)?.close()));
    let timer: NodeJS.Timeout | undefined;
    await Promise.race([closed, new Promise((resolve) => (timer = setTimeout(resolve, stopMs)))]);
    clearTimeout(timer);
  }

  #find(): Map<string, Found> {
    const found = new Map<string, Found>();
    for (const { token, isAlias, isSingleton, instance: created } of providersOf(this.#discovery)) {
      // A request-scoped factory has no instance, but its token may be the class.
      const { prototype } = token as { prototype?: unknown };
      const instance = (created ?? (isSingleton ? undefined : prototype)) as Methods;
      for (const [key, all] of jobsOf(instance)) {
        const label = `${instance.constructor.name}.${String(key)}`;
        if (!isSingleton)
          throw invalid(`@CoterieCron on ${label}`, 'needs a singleton, not a request-scoped or transient provider');
        for (const declared of all) {
          const { expression, name = all.length > 1 ? `${label} ${expression}` : label, ...options } = declared;
          const earlier = found.get(name);
          // One class can be a provider of several modules, and have aliases.
          const same = earlier?.instance === instance || earlier?.token === token;
          if (earlier !== undefined && !(same && earlier.declared === declared))
            throw invalid(`@CoterieCron on ${label}`, `repeats the job name '${name}': set another name`);
          const run: Found['run'] = (cronRun) => instance[key]!(cronRun);
          if (!isAlias) found.set(name, { declared, instance, token, expression, options, run });
        }
      }
    }
    return found;
  }
}

type Methods = Record<string | symbol, Found['run']>;

interface Found {
  readonly instance: object;
  readonly token: unknown;
  readonly declared: Declared;
  readonly expression: string;
  readonly options: JobOptions;
  readonly run: (run: CronRun) => unknown;
}
