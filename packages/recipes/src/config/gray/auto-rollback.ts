import { hasCode, invalidWrite } from '@coterie/errors';
import type { Closable } from '@coterie/kv';
import { checkFunction, optionsOf } from '../../kernel/arguments.js';
import { isForbidden, storeIsClosed } from '../../kernel/errors.js';
import { checkInteger } from '../../kernel/numbers.js';
import { report } from '../../kernel/report.js';
import { Retries } from '../../kernel/retry.js';
import { TaskScope } from '../../kernel/task-scope.js';
import { sleep, within } from '../../kernel/waiting.js';
import type { Context } from '../context.js';

/** When to abandon a gray release automatically. */
export interface AutoRollbackOptions {
  /** Samples the metric, such as an error rate. A sample that throws, times out or is NaN is logged and skipped. */
  metric: () => number | PromiseLike<number>;
  /** The threshold. */
  above: number;
  /** How long the samples must stay above it, in ms. Default 0: one sample is enough. */
  forMs?: number | undefined;
  /** The time between samples, in ms. Default: 1,000, or a quarter of `forMs` if that is shorter. */
  intervalMs?: number | undefined;
  /** The actor in the audit log. Default: the author of the handle. */
  author?: string | undefined;
}

/** A metric monitor. It runs in the process that started it; several processes may monitor one gray. */
export interface AutoRollback extends Closable {
  /**
   * Resolves when the monitor stops, and never rejects. `'ended'`: someone else promoted or abandoned the gray.
   * `'denied'`: the monitor lacks permission.
   */
  readonly done: Promise<'rolled-back' | 'ended' | 'denied' | 'closed'>;
}

/** The gray under a monitor. */
export interface MonitoredGray {
  readonly name: string;
  running(signal: AbortSignal): Promise<boolean>;
  abandon(reason: string, signal: AbortSignal): Promise<void>;
}

const sampleTimeoutMs = 10_000;
const intervalMsMax = 24 * 60 * 60 * 1_000;

/** Starts a monitor. @throws CoterieError ERR_INVALID_ARGUMENT, ERR_CLOSED */
export function startAutoRollback(context: Context, gray: MonitoredGray, opts: AutoRollbackOptions): AutoRollback {
  const checked = optionsOf(opts, ['metric', 'above', 'forMs', 'intervalMs', 'author']);
  const { metric, above, forMs = 0 } = checked;
  checkFunction(metric, 'metric');
  if (!Number.isFinite(above)) throw invalidWrite('above', 'must be a finite number');
  checkInteger('forMs', forMs, 0);
  const { intervalMs = forMs === 0 ? 1_000 : Math.min(1_000, Math.ceil(forMs / 4)) } = checked;
  checkInteger('intervalMs', intervalMs, 1, intervalMsMax);

  const { signal, close } = new TaskScope((): unknown => done).closeWith(context.kv, 'work');
  const settings = { metric: metric!, above: above!, forMs, intervalMs };
  const done = monitor(context, gray, settings, signal).finally(() => void close());
  return { done, close, [Symbol.asyncDispose]: close };
}

async function monitor(
  { clock, logger, name }: Context,
  gray: MonitoredGray,
  settings: Pick<AutoRollbackOptions, 'metric' | 'above'> & { forMs: number; intervalMs: number },
  signal: AbortSignal,
): AutoRollback['done'] {
  const { metric, above, forMs, intervalMs } = settings;
  const sample = async (): Promise<number> => {
    const value = await within(Promise.resolve().then(metric), { signal, timeoutMs: sampleTimeoutMs }, clock);
    if (typeof value !== 'number' || Number.isNaN(value)) throw invalidWrite('metric', 'must return a number');
    return value;
  };
  const what = `automatic rollback of the gray '${gray.name}' in '${name}'`;
  const retries = new Retries({ clock, logger, signal, what });
  const failed = (error: unknown): undefined => {
    if (!signal.aborted) report(logger, `${what} failed`, error);
    return undefined;
  };
  let aboveSinceMs: number | undefined;
  // Once set, the decision holds until the store accepts it.
  let reason: string | undefined;
  while (!signal.aborted) {
    const value = reason === undefined ? await sample().catch(failed) : undefined;
    if (value !== undefined) {
      aboveSinceMs = value > above ? (aboveSinceMs ?? clock.now()) : undefined;
      if (aboveSinceMs !== undefined && clock.now() - aboveSinceMs >= forMs)
        reason = `automatic rollback: the metric was above ${above} for ${forMs} ms, last at ${value}`;
    }
    try {
      if (reason !== undefined) {
        await gray.abandon(reason, signal);
        logger.warn({ namespace: name, gray: gray.name }, reason);
        return 'rolled-back';
      }
      if (!(await gray.running(signal))) return 'ended';
      retries.progress();
    } catch (error) {
      if (storeIsClosed(error)) break;
      if (hasCode(error, 'ERR_CONFLICT') && !error.retryable) return 'ended';
      if (isForbidden(error)) {
        failed(error);
        return 'denied';
      }
      await retries.failed(error);
    }
    await sleep(intervalMs, clock, signal);
  }
  return 'closed';
}
