import { CoterieError, describeThrown } from '@coterie/errors';
import { callChannel, traceCall, type AnyOp, type TxnResult, type TxnSpec } from '@coterie/kv';
import { backoffDelay } from '@coterie/system';
import { startIdleTimer } from '../kernel/background.js';
import { ofHandler, stackOf, warn } from '../kernel/report.js';
import { isClosing } from '../kernel/task-scope.js';
import type { Claim, Failure } from './claim.js';
import type { QueuePlace } from './job-record.js';
import { isUnrecoverable } from './unrecoverable-error.js';

/** One attempt of a job, as its handler sees it. */
export interface QueueJob<T> {
  /** The same for every attempt. Use it as an idempotency key. */
  readonly id: string;
  readonly data: T;
  /** Starts at 1. A run that was lost or released does not count. */
  readonly attempt: number;
  /** Aborts when the attempt times out, or this worker has lost or released the job. Its result is then refused. */
  readonly signal: AbortSignal;
  /**
   * Runs a transaction like `kv.txn`, and completes the job as part of its `success` branch. So that branch is applied
   * at most once per job. If `failure` runs instead, the job goes on. If the last call rejects, the attempt fails, even
   * if the handler returns.
   *
   * @throws CoterieError ERR_LOCK_LOST if this worker does not hold the job; and the errors of `txn`
   */
  complete<const S extends readonly AnyOp[] = [], const F extends readonly AnyOp[] = []>(
    spec: TxnSpec<S, F>,
  ): Promise<TxnResult<S, F, unknown, unknown>>;
  /**
   * Stores a JSON value of up to 4 KiB for `queue.get`. Awaiting it is optional, and calls in quick succession share a
   * write. A failed write is only logged, and a job that this worker has lost is not changed.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT, ERR_TOO_LARGE
   */
  progress(value: unknown): Promise<void>;
}

export type Handler = (job: QueueJob<unknown>) => unknown;

const errorLengthMax = 2_000;
const stackLengthMax = 4_000;

/** Runs the handler, and starts to store the outcome. It never rejects. */
export async function attempt(place: QueuePlace, claim: Claim, handler: Handler, timeoutMs: number): Promise<void> {
  const { clock, member, name: queue } = place;
  const { attempts, backoffMs, trace: parent } = claim.head;
  const used = claim.attempt;
  const startedMs = clock.now();
  let timer: unknown;
  // Not the value of `run`, which traces would show.
  let result: unknown;
  let timeout: CoterieError | undefined;
  const run = (): Promise<void> =>
    new Promise((resolve, reject) => {
      const expire = (): void =>
        reject(
          (timeout = new CoterieError('ERR_TIMEOUT', { message: `the job did not finish within ${timeoutMs} ms` })),
        );
      if (timeoutMs !== Infinity) timer = startIdleTimer(clock, expire, timeoutMs);
      callHandler(claim, used, handler).then((value) => resolve(void (result = value)), reject);
    });
  try {
    await (callChannel.hasSubscribers ? traceCall({ operation: 'queue.process', member, queue, parent }, run) : run());
    place.meter.attempts.record(true, clock.now() - startedMs);
    claim.complete(result);
  } catch (thrown) {
    place.meter.attempts.record(false, clock.now() - startedMs);
    const failure = describe(thrown);
    if (!claim.abort.aborted)
      warn(place.logger, { ...ofHandler, queue, id: claim.id, attempt: used, ...failure }, 'a job threw');
    if (isClosing(place.kv)) void claim.release();
    else if (used < attempts && !isUnrecoverable(thrown))
      claim.retry(used, backoffDelay(...backoffMs, used - 1), failure.error);
    else claim.fail({ ...failure, used }, thrown);
  }
  if (timer !== undefined) clock.clearInterval(timer);
  // Only now, so that a listener cannot complete the job.
  if (timeout !== undefined) claim.abort.abort(() => timeout);
}

async function callHandler(claim: Claim, number: number, handler: Handler): Promise<unknown> {
  let committing: Promise<unknown> | undefined;
  const result: unknown = await handler({
    id: claim.id,
    data: JSON.parse(claim.text) as unknown,
    attempt: number,
    get signal() {
      return claim.signal;
    },
    progress(value) {
      const written = claim.progress(value);
      written.catch(() => undefined);
      return written;
    },
    complete(spec) {
      committing = claim.completeWith(spec);
      committing.catch(() => undefined);
      return committing as never;
    },
  });
  // The handler may not have awaited `complete`. If that failed, the job must not complete without its effects.
  if (committing !== undefined) await committing;
  return result;
}

function describe(thrown: unknown): Failure {
  return { error: describeThrown(thrown).slice(0, errorLengthMax), stack: stackOf(thrown)?.slice(0, stackLengthMax) };
}
