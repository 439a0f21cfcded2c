import { CoterieError, invalidWrite } from '@coterie/errors';
import { onceAborted, type AnyKv, type EndlessOptions } from '@coterie/kv';
import { checkDuration, checkFunction, endlessOptions } from '../kernel/arguments.js';
import type { Background } from '../kernel/background.js';
import { afterUserCode } from '../kernel/errors.js';
import { isClosed, nextTurn } from '../kernel/pacing.js';
import { ofHandler, report } from '../kernel/report.js';
import { again, retry } from '../kernel/retry.js';
import { forCalls, type RecipeClock } from '../kernel/system-clock.js';
import { afterWork, TaskScope } from '../kernel/task-scope.js';
import { sleep } from '../kernel/waiting.js';
import type { HeldLead, Lead } from './lead.js';

/** Options of `runWhileLeader`. */
export interface WorkOptions<D> extends EndlessOptions {
  /** Data to publish to observers. */
  value?: D | undefined;
  /**
   * How long to wait for the work after telling it to stop, in ms. Default 10,000. After that, the work is abandoned
   * and no candidate leads for one more TTL, as if the process had crashed.
   */
  drainMs?: number | undefined;
  /**
   * What happens when the work throws: the call rejects (`'reject'`, the default), or campaigns again later
   * (`'retry'`).
   */
  onError?: 'reject' | 'retry' | undefined;
}

export interface WorkParts<T extends AnyKv, D> extends Background {
  readonly kv: T;
  readonly name: string;
  readonly ttlMs: number;
  /** Other work calls it, so a closing store ends it after that work. */
  readonly isService?: boolean | undefined;
  campaign(opts: EndlessOptions & { value: D | undefined }): Promise<HeldLead<T, D>>;
}

const defaultDrainMs = 10_000;

/** How the work under one leadership ended. `over` means that the leadership was lost or told to stop. */
type End<R> =
  | { readonly how: 'done'; readonly value: R }
  | { readonly how: 'failed'; readonly error: unknown }
  | { readonly how: 'over' };

/**
 * Campaigns, runs the work while it leads, and campaigns again, until the work is done or canceled.
 *
 * @returns undefined if the signal aborted or the store closed
 */
export async function runWhileLeader<T extends AnyKv, D, R>(
  parts: WorkParts<T, D>,
  fn: (lead: Lead<T, D>) => R | PromiseLike<R>,
  opts: WorkOptions<D> | undefined,
): Promise<Awaited<R> | undefined> {
  if (isClosed(parts.kv)) await nextTurn(parts.kv);
  checkFunction(fn);
  const {
    value,
    signal = new AbortController().signal,
    drainMs = defaultDrainMs,
    onError = 'reject',
  } = endlessOptions(opts, ['value', 'drainMs', 'onError']);
  checkDuration(drainMs, 'drainMs');
  if (onError !== 'reject' && onError !== 'retry') throw invalidWrite('onError', "must be 'reject' or 'retry'");
  const { kv, name, logger, isService = false } = parts;
  const campaigning = new AbortController();
  const stopCampaigning = (): void => campaigning.abort();
  const isFatal = (error: unknown): boolean => !mayCampaignAgain(error);
  const what = `${name}: a campaign`;
  const loop = { clock: forCalls(parts.clock), signal: campaigning.signal, logger, what, isFatal };
  let lead: HeldLead<T, D> | undefined;
  let work: Promise<End<Awaited<R>> | undefined> | undefined;
  const stop = (): unknown => {
    stopCampaigning();
    lead?.stop(new CoterieError('ERR_CLOSED', { message: `${name}: the store is closing` }));
    // The work itself may be closing the store, before `work` is assigned.
    return Promise.resolve().then(() => work);
  };
  let stopped: unknown;
  const scope = new TaskScope((): unknown => {
    stopped = isService ? afterWork(kv, parts.clock, stop) : stop();
    return terms.catch(() => undefined);
  });
  const unlisten = onceAborted(signal, stopCampaigning);
  const terms = retry(loop, async (progress): Promise<End<Awaited<R>> | typeof again | undefined> => {
    // A hook may call the service after its leader has closed too, so a candidate stays until its own phase.
    scope.closeWith(kv, isService ? 'services' : 'work', isService ? undefined : stopCampaigning, () => stopped);
    while (!signal.aborted && !loop.signal.aborted) {
      lead = await parts.campaign({ signal: loop.signal, value });
      if (loop.signal.aborted) return lead.close().then(() => undefined);
      const end = await (work = runTerm(parts, lead, fn, signal, drainMs));
      if (end !== undefined) await lead.end();
      if (end === undefined || end.how === 'over') {
        progress();
        continue;
      }
      // A hook of the closing store may have closed what the work uses.
      if (end.how === 'done' || (onError === 'reject' && (signal.aborted || !loop.signal.aborted))) return end;
      report(logger, `${name}: the work of the leader failed`, end.error, ofHandler);
      // It rejoins at the end of the queue, so a leader that always fails does not starve the others.
      return again;
    }
    return undefined;
  });
  try {
    const end = await terms;
    if (end?.how === 'failed') throw end.error;
    return end?.how === 'done' ? end.value : undefined;
  } catch (error) {
    throw work === undefined ? error : afterUserCode(error);
  } finally {
    unlisten();
    scope.detach();
  }
}

/** Runs the work under one leadership. @returns undefined if the work was abandoned */
async function runTerm<T extends AnyKv, D, R>(
  parts: WorkParts<T, D>,
  lead: HeldLead<T, D>,
  fn: (lead: Lead<T, D>) => R | PromiseLike<R>,
  signal: AbortSignal,
  drainMs: number,
): Promise<End<Awaited<R>> | undefined> {
  const stop = () => lead.stop(signal.reason);
  signal.addEventListener('abort', stop, { once: true });
  if (signal.aborted) stop();
  const settled = new AbortController();
  // Work that resigns by itself counts as done or failed, like any other.
  const isOver = (): boolean => lead.signal.aborted && (signal.aborted || !lead.resigned);
  const ended: Promise<End<Awaited<R>>> = lead
    .work(fn, parts.isService)
    .then(
      (value) => (isOver() ? { how: 'over' as const } : { how: 'done' as const, value: value as Awaited<R> }),
      (error: unknown) => (isOver() ? { how: 'over' as const } : { how: 'failed' as const, error }),
    )
    .finally(() => settled.abort());
  try {
    const end = await Promise.race([ended, drainTimeout(signal, drainMs, parts.clock, settled.signal)]);
    if (end !== undefined) return end;
    // Work that ignores the signal keeps the leadership for as long as a dead process would.
    lead.abandon();
    void sleep(parts.ttlMs, parts.clock, settled.signal).then(() => lead.end());
    return undefined;
  } finally {
    signal.removeEventListener('abort', stop);
  }
}

/** Resolves `drainMs` after the signal aborts. Never resolves if `settled` aborts first. */
async function drainTimeout(
  signal: AbortSignal,
  drainMs: number,
  clock: RecipeClock,
  settled: AbortSignal,
): Promise<undefined> {
  await new Promise<void>((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener('abort', () => resolve(), { once: true, signal: settled });
  });
  await sleep(drainMs, forCalls(clock), settled);
  return settled.aborted ? new Promise<never>(() => undefined) : undefined;
}

/** A campaign with an unknown outcome can be repeated too, because its entry is always removed. */
function mayCampaignAgain(error: unknown): boolean {
  if (!(error instanceof CoterieError)) return false;
  const { code, outcome, retryable } = error;
  return retryable || code === 'ERR_LOCK_LOST' || outcome === 'unknown' || outcome === 'applied';
}
