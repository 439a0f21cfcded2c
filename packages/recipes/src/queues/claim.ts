import { describeThrown, invalidWrite } from '@coterie/errors';
import {
  enqueueOp,
  isPlainObject,
  kindOf,
  onceAborted,
  op,
  type AnyKv,
  type AnyOp,
  type Compare,
  type Entry,
  type Lease,
  type PutOp,
  type TxnResult,
  type TxnSpec,
} from '@coterie/kv';
import { jobKey, jobOrder, jobPriority, parseJobKey, type JobKey } from '@coterie/kv/commands';
import type { Settlements } from '../claims/settlements.js';
import { batchIsRefused, lockLost, storeIsClosed } from '../kernel/errors.js';
import { LazySignal } from '../kernel/lazy-signal.js';
import { escaped, unescaped } from '../kernel/names.js';
import { ttlMsMin } from '../kernel/numbers.js';
import { refuse } from '../kernel/pacing.js';
import { warn } from '../kernel/report.js';
import { retry } from '../kernel/retry.js';
import { wallTime } from '../kernel/system-clock.js';
import {
  decodeJob,
  encodeJob,
  encodeNewJob,
  failedKey,
  failureRecordBytes,
  idKey,
  loopOf,
  paddedLike,
  progressKey,
  putId,
  type JobHead,
  type QueuePlace,
} from './job-record.js';
import { JobProgress } from './job-progress.js';
import { OutcomeWriter } from './outcome-writer.js';
import { asSuccessor } from './producer.js';

/** What the claims of one worker share. */
export interface ClaimContext {
  readonly place: QueuePlace;
  /** The application's view, which runs the handlers' operations. */
  readonly view: AnyKv;
  readonly settlements: Settlements;
  readonly failedRetentionMs: number;
  /** Set when a closing worker stops waiting for answers, just before it revokes its lease. */
  hasClosed: boolean;
}

/** Why a job failed. */
export type Failure = Pick<JobHead, 'used' | 'stack'> & { readonly error: string };

/** How a job has ended. `value` is what its handler returned or threw. */
export interface Ending {
  readonly attempt: number;
  readonly error?: string;
  readonly value?: unknown;
}

export type AnyTxnResult = TxnResult<AnyOp[], AnyOp[], unknown, unknown>;

/** Builds a write, given how often it was refused for its size. */
type Operations = (refusals: number) => AnyOp[];

/** How long a failed job that has no room among the failed ones waits, so that it does not occupy its slot. */
const failAgainMs = 60_000;
const lastErrorLengthMax = 500;

/** A worker's hold on one job, and the writes that end it. Each is refused once the job has left this holder. */
export class Claim {
  readonly id: string;
  readonly head: JobHead;
  readonly text: string;
  readonly losses: number;
  readonly abort = new LazySignal();
  /** Resolves when the job is settled or lost. */
  readonly ended: Promise<void>;
  /** Set before `ended` resolves, if this claim has completed or failed the job. */
  ending: Ending | undefined;
  readonly #context: ClaimContext;
  readonly #lease: Lease;
  readonly #key: string;
  readonly #parts: JobKey;
  readonly #value: string;
  readonly #revision: number;
  #end: (() => void) | undefined;
  #settling = false;
  #progress: JobProgress | undefined;

  /** @param waiting the job's entry before the claim at `revision` */
  constructor(context: ClaimContext, lease: Lease, waiting: Entry, revision: number) {
    const { prefix: queue } = context.place;
    const rest = waiting.key.slice(`${queue}waiting/`.length);
    const foreign = { queue, state: 'waiting', order: jobOrder(0), id: escaped(`?${rest}`), losses: 0 } as const;
    this.#context = context;
    this.#lease = lease;
    this.#key = `${queue}running/${rest}`;
    this.#parts = parseJobKey(waiting.key) ?? foreign;
    this.#value = waiting.value;
    this.#revision = revision;
    this.id = unescaped(this.#parts.id);
    this.losses = this.#parts.losses;
    ({ head: this.head, text: this.text } = decodeJob(waiting.value));
    const unlisten = onceAborted(lease.signal, () => this.#checkLease());
    this.ended = new Promise<void>((resolve) => (this.#end = resolve)).then(unlisten);
    if (lease.signal.aborted) this.#lose();
  }

  get attempt(): number {
    return (this.head.used ?? 0) + 1;
  }

  get held(): boolean {
    return this.#checkLease() && this.#end !== undefined;
  }

  get signal(): AbortSignal {
    this.#checkLease();
    return this.abort.signal;
  }

  /** Commits the handler's transaction. The job completes with its `success` branch. */
  async completeWith(spec: TxnSpec<readonly AnyOp[], readonly AnyOp[]>): Promise<AnyTxnResult> {
    if (!isPlainObject(spec)) throw invalidWrite('spec', `must be { compare, success, failure }, not ${kindOf(spec)}`);
    const { success = [] } = spec as { success?: unknown };
    if (!Array.isArray(success)) throw invalidWrite('success', `must be an array, not ${kindOf(success)}`);
    const { place } = this.#context;
    if (this.#settling || !this.held) return refuse(place.kv, this.#lostError());
    const given = success as AnyOp[];
    // A job that is added under this one's id takes over its key in `ids/`.
    const effects = given.map((each) => (this.head.unique && asSuccessor(each, place, this.id)) ?? each);
    const keepsId = effects.some((each, at) => each !== given[at]);
    const removal = this.#removal().slice(0, keepsId ? 1 : 2);
    const record = keepsId ? undefined : this.#completion(undefined);
    let outer;
    while (outer === undefined) {
      const inner = op.txn({ ...spec, success: [...effects, ...removal, ...this.#extras(record)] });
      try {
        // Not in a batch, whose compares see none of each other's writes, and which may not write a key twice. Without
        // a timeout, so that the outcome is known.
        outer = await this.#context.view.txn({ compare: [this.#isHeld()], success: [inner] }, { timeoutMs: Infinity });
      } catch (error) {
        if (record?.shrinkAfter(error) !== true) throw error;
      }
    }
    if (!outer.succeeded) {
      this.#lose();
      throw this.#lostError();
    }
    const { succeeded, revision, results } = outer.results[0];
    if (succeeded) this.#finish({ attempt: this.attempt }, record);
    return { succeeded, revision, results: succeeded ? results.slice(0, success.length) : results };
  }

  complete(result: unknown): void {
    // After `completeWith`, the result is not stored, so it must not cause a warning either.
    const record = this.#end === undefined ? undefined : this.#completion(result);
    void this.#settle(
      () => this.#removal(),
      record,
      () => ({ attempt: this.attempt, value: result }),
    );
  }

  /** @throws CoterieError ERR_INVALID_ARGUMENT, ERR_TOO_LARGE */
  async progress(value: unknown): Promise<void> {
    this.#progress ??= new JobProgress((text) => this.#writeProgress(text));
    await this.#progress.report(value);
  }

  /** Goes to the end of the queue, or a few failing jobs would starve the others. It does not kill workers. */
  retry(used: number, delayMs: number, error: string): void {
    const { place } = this.#context;
    const head = { ...this.head, used, strikes: undefined, lastError: error.slice(0, lastErrorLengthMax) };
    const renewId = this.head.unique ? [putId(place, this.id, jobPriority(this.#parts.order))] : [];
    void this.#settle((refusals) => {
      // The error must not use up the job's reserve, so a full store gets the job without it.
      const value =
        refusals === 0 ? encodeNewJob({ head, text: this.text }) : this.#with({ ...head, lastError: undefined });
      const [remove, put] = this.#putBack(value, 0, delayMs);
      return [remove, enqueueOp(put), ...renewId];
    });
  }

  fail(failure: Failure, thrown?: unknown): void {
    const { place, failedRetentionMs: ttlMs } = this.#context;
    const key = failedKey(place, this.id, this.#parts.order);
    const failedAt = Math.round(wallTime(place.clock));
    const head = { ...this.head, ...failure, strikes: undefined, lastError: undefined, failedAt };
    const { used: attempt = 0, error } = head;
    const texts = { attempt, error, failed: key.slice(key.lastIndexOf('/') + 1), progress: this.#progress?.text };
    const record = this.#resultMs === undefined ? undefined : new OutcomeWriter(place, this.id, ttlMs, texts);
    let isStored = false;
    const operations = (refusals: number): AnyOp[] => {
      const isShort = record?.isShortFailure === true;
      // Only a producer with a retention has reserved them.
      const spareBytes = isShort && this.head.resultMs !== undefined ? failureRecordBytes : 0;
      const value = refusals > 0 || isShort ? this.#shortened(head, spareBytes) : encodeJob({ head, text: this.text });
      isStored = refusals < 2;
      // A job that has an error fails at its next claim, without running.
      if (!isStored) return this.#putBack(value, 0, failAgainMs);
      return [...this.#removal(), place.kv.op.put(key, value, ttlMs === Infinity ? {} : { ttlMs })];
    };
    const ending = (): Ending | undefined => (isStored ? { attempt, error, value: thrown } : undefined);
    void this.#settle(operations, record, ending).then(
      (written) => (place.meter.failed += Number(written && isStored)),
    );
  }

  /** Returns the job as it was before this claim. */
  release(delayMs = 0): Promise<void> {
    void this.#settle(() => this.#putBack(this.#value, this.losses, delayMs));
    return this.ended;
  }

  /** Records that the job is about to run in isolation. */
  async strike(): Promise<void> {
    const value = this.#with({ strikes: (this.head.strikes ?? 0) + 1 });
    await this.#write(() => [this.#context.place.kv.op.put(this.#key, value, { lease: 'keep' })]);
  }

  #putBack(value: string, losses: number, delayMs: number): [AnyOp, PutOp<string, string>] {
    const key = jobKey({ ...this.#parts, state: delayMs > 0 ? 'delayed' : 'waiting', losses });
    const ttl = delayMs > 0 ? { ttlMs: Math.max(delayMs, ttlMsMin) } : {};
    const { kv } = this.#context.place;
    return [kv.op.delete(this.#key), kv.op.put(key, value, ttl)];
  }

  /** Only the first settlement counts. */
  async #settle(operations: Operations, record?: OutcomeWriter, ending?: () => Ending | undefined): Promise<boolean> {
    if (this.#settling) return false;
    this.#settling = true;
    const written = await this.#write(operations, record);
    this.#finish(written ? ending?.() : undefined, record);
    return written;
  }

  /** Tries for as long as the job is held. Giving up earlier would leave it on a lease that is still renewed. */
  async #write(operations: Operations, record?: OutcomeWriter): Promise<boolean> {
    const { place, settlements } = this.#context;
    let refusals = 0;
    const write = async (): Promise<boolean> => {
      if (!this.held) return false;
      try {
        const txn = op.txn({ compare: [this.#isHeld()], success: operations(refusals).concat(this.#extras(record)) });
        return (await settlements.write(this.#key, txn)).succeeded;
      } catch (error) {
        if (record?.shrinkAfter(error) === true) return write();
        if (batchIsRefused(error) && ++refusals <= 2) return write();
        throw error;
      }
    };
    if (await retry(loopOf(place, `updating the job '${this.id}'`, this.#lease.signal), write)) return true;
    this.#lose();
    return false;
  }

  /** Tried once, because the next value replaces it anyway. The lease deletes it if this worker dies. */
  async #writeProgress(text: string): Promise<void> {
    const { kv, logger, name: queue } = this.#context.place;
    if (this.#settling || !this.held) return;
    try {
      const put = kv.op.put(progressKey(this.#context.place, this.#parts.order), text, { lease: this.#lease.id });
      await kv.txn({ compare: [this.#isHeld()], success: [put] }, { signal: this.#lease.signal });
    } catch (error) {
      if (this.held && !storeIsClosed(error))
        warn(logger, { queue, id: this.id, error: describeThrown(error) }, "a job's progress was not stored");
    }
  }

  get #resultMs(): number | undefined {
    return this.#context.place.resultRetentionMs ?? this.head.resultMs;
  }

  #completion(result: unknown): OutcomeWriter | undefined {
    if (this.#resultMs === undefined) return undefined;
    const texts = { attempt: this.attempt, progress: this.#progress?.text, data: this.text };
    return new OutcomeWriter(this.#context.place, this.id, this.#resultMs, texts, result);
  }

  /** What the write that ends this claim does for `get` and `result`. */
  #extras(record: OutcomeWriter | undefined): AnyOp[] {
    const { place } = this.#context;
    const extras = record?.operations ?? [];
    if (this.#progress !== undefined) extras.push(place.kv.op.delete(progressKey(place, this.#parts.order)));
    return extras;
  }

  #isHeld(): Compare {
    return this.#context.place.kv.cmp.createRevision(this.#key, '==', this.#revision);
  }

  #removal(): AnyOp[] {
    const { place } = this.#context;
    const keys = this.head.unique ? [this.#key, idKey(place, this.id)] : [this.#key];
    return keys.map((key) => place.kv.op.delete(key));
  }

  #with(changes: Partial<JobHead>): string {
    return paddedLike(encodeJob({ head: { ...this.head, ...changes }, text: this.text }), this.#value);
  }

  /** A failed job with as much of its error as fits in the space that it has. */
  #shortened(failed: JobHead & Failure, spareBytes: number): string {
    const room = Buffer.byteLength(this.#value) - Buffer.byteLength(this.text) - spareBytes;
    const head = { ...failed, stack: undefined, error: failed.error.slice(0, room) };
    while (head.error !== '' && Buffer.byteLength(encodeJob({ head, text: '' })) > room)
      head.error = head.error.slice(0, -1);
    return encodeJob({ head, text: this.text });
  }

  /**
   * Reads the clock, so a loss shows on the first line after a blocked event loop. A closing worker's settlement is
   * applied before the revocation that follows it, so its answer decides whether the job was lost.
   *
   * @returns whether the lease is held
   */
  #checkLease(): boolean {
    if (this.#lease.held) return true;
    const awaitsAnswer = this.#settling && this.#context.hasClosed;
    if (!awaitsAnswer) this.#lose();
    return false;
  }

  #finish(ending?: Ending, record?: OutcomeWriter): void {
    if (ending !== undefined) record?.committed();
    this.ending ??= ending;
    this.#end?.();
    this.#end = undefined;
  }

  #lose(): void {
    if (this.#end === undefined) return;
    const { logger, name, meter } = this.#context.place;
    this.#finish();
    meter.lost++;
    warn(logger, { queue: name, id: this.id }, 'the worker lost a job');
    this.abort.abort(() => this.#lostError());
  }

  #lostError(): Error {
    return lockLost(`job '${this.id}' of the queue '${this.#context.place.name}'`, 'this worker does not hold it');
  }
}
