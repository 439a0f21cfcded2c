import type { RawEvent } from '@coterie/kv';
import type { QueueJobStatus } from '@coterie/recipes';
import { textOf, type JobLedger, type SimJob } from './job-ledger.js';

/** One call of a handler. Its index in the ledger is its result, and a part of its progress. */
export interface JobRun {
  readonly data: number;
  readonly attempt: number;
  /** The revision that its process had applied at its start. */
  readonly from: number;
  /** Whether it returns a value that is not JSON. */
  readonly hasBadResult: boolean;
  /** How often it has reported progress. */
  steps: number;
  hasReturned: boolean;
}

/** What a run passes to `job.progress`. */
export interface Progress {
  readonly run: number;
  readonly step: number;
}

/** What `get` and `result` answer for an id. `result` is a value, an error code, or `'waits'`. */
export interface Answers {
  readonly get: QueueJobStatus<number> | undefined;
  readonly result: unknown;
}

/** The revisions at which a call may have taken effect. */
export interface Span {
  readonly from: number;
  readonly to: number;
}

interface Outcome {
  readonly attempt: number;
  readonly data?: number;
  readonly progress?: Progress;
  readonly result?: number;
  readonly error?: string;
}

/** The newest job of an id. */
interface Newest {
  readonly job: SimJob;
  /** The run of the current claim, once it has written something. */
  run?: number | undefined;
  progress?: Progress | undefined;
  outcome?: Outcome | undefined;
}

const noAnswers: Answers = { get: undefined, result: 'ERR_RESULT_GONE' };
const nothing = { progress: undefined, result: undefined, error: undefined };
const keyOf = (event: RawEvent): string => (event.type === 'put' ? event.entry.key : event.key);

/** Checks who writes a queue's results and progress, and derives the answers for each id at each revision. */
export class OutcomeLedger {
  readonly runs: JobRun[] = [];
  /** For each quota on the records, a revision at which it was removed, or Infinity while that is not certain. */
  readonly quotasUntil: number[] = [];
  readonly #jobs: JobLedger;
  readonly #newest = new Map<string, Newest>();
  readonly #progressKeys = new Map<string, Newest>();
  readonly #answers = new Map<string, (Answers & { readonly revision: number })[]>();
  /** The revisions after which a job was waiting. */
  readonly #backlogs: number[] = [];

  constructor(jobs: JobLedger) {
    this.#jobs = jobs;
    jobs.onRevision = (revision, events, moved) => this.#shown(revision, events, moved);
  }

  /** Each answer that was right at some time of the span. */
  answersIn(id: string, { from, to }: Span): readonly Answers[] {
    const all = [{ ...noAnswers, revision: 0 }, ...(this.#answers.get(id) ?? [])];
    return all.filter(({ revision }, at) => revision <= to && (all[at + 1]?.revision ?? Infinity) > from);
  }

  hadBacklog({ from, to }: Span): boolean {
    return this.#backlogs.some((revision) => revision >= from && revision <= to);
  }

  #shown(revision: number, events: readonly RawEvent[], moved: readonly SimJob[]): void {
    const { prefix, unfinished } = this.#jobs;
    const under = (folder: string): Map<string, RawEvent> =>
      new Map(
        events
          .filter((event) => keyOf(event).startsWith(prefix + folder))
          .map((event) => [keyOf(event).slice((prefix + folder).length), event]),
      );
    const records = under('results/');
    const progress = under('progress/');
    const ids = new Set([...moved.map(({ id }) => id!), ...records.keys()]);
    for (const job of moved) if (this.#moved(job, records.get(job.id!), revision)) records.delete(job.id!);
    for (const [id, event] of records) this.#recordChanged(id, event, revision);
    for (const [order, event] of progress) ids.add(this.#progressed(order, event, revision));
    for (const [order, { job }] of this.#progressKeys)
      if (job.state !== 'running') this.#report(job, `leaves progress/${order} behind at ${revision}`);
    for (const id of ids) this.#answers.set(id, [...(this.#answers.get(id) ?? []), { ...this.#now(id), revision }]);
    if ([...unfinished].some(({ state }) => state === 'waiting')) this.#backlogs.push(revision);
  }

  /** @returns whether the move accounts for the change of the id's record */
  #moved(job: SimJob, record: RawEvent | undefined, revision: number): boolean {
    const id = job.id!;
    const before = this.#newest.get(id);
    if (this.#jobs.unfinished.has(job)) {
      if (before?.outcome !== undefined && record?.type !== 'delete')
        this.#report(job, `is added at ${revision}, and the old record of ${id} stays`);
      this.#newest.set(id, { job });
      return record?.type === 'delete';
    }
    if (job.completedAt !== revision && job.failedAt.at(-1) !== revision) return false;
    const mayBeRefused = this.quotasUntil.some((until) => until >= job.claimedAt!);
    if (record?.type === 'put') this.#ended(before!, JSON.parse(textOf(record.entry)) as Outcome, mayBeRefused);
    else if (!mayBeRefused) this.#report(job, `ends without a record at ${revision}`);
    return true;
  }

  #ended(newest: Newest, outcome: Outcome, mayBeRefused: boolean): void {
    const { job } = newest;
    const { attempt, data, progress, result, error } = outcome;
    const wrong = (why: string): void => this.#report(job, `ends with the record ${JSON.stringify(outcome)}, ${why}`);
    newest.outcome = outcome;
    if (progress !== undefined && !this.#isHolder(newest, progress.run)) wrong('whose progress is not by its holder');
    if (job.state === 'failed') {
      // A record that was refused may be stored without the error, which the failed job has.
      if (mayBeRefused) newest.outcome = { error: job.error!, ...outcome };
      if (newest.outcome.error !== job.error || result !== undefined) wrong(`but has failed with ${job.error}`);
      return;
    }
    if (this.#jobs.jobs[data!] !== job || attempt !== job.used! + 1) wrong('which is of another job or attempt');
    if (result !== undefined) {
      const run = this.runs[result];
      if (job.hasEffects || !this.#isHolder(newest, result) || !run!.hasReturned) wrong('which is not by its holder');
      else if ((progress?.step ?? 0) !== run!.steps) wrong('which lacks the last progress');
    } else if (!job.hasEffects) {
      const isBad = this.runs.some((run, at) => run.hasBadResult && this.#mayHold(newest, at));
      if (error === undefined || !(mayBeRefused || isBad)) wrong('which lacks its result');
    }
  }

  /** Apart from the moves of its job, a record only expires, or is removed with its failed job. */
  #recordChanged(id: string, event: RawEvent, revision: number): void {
    const newest = this.#newest.get(id)!;
    const isRemoved = newest.job.completedAt === undefined && newest.job.removable === true;
    if (event.type === 'put' || (event.reason === 'deleted' && !isRemoved))
      this.#report(newest.job, `has a ${event.type} of its record at ${revision}, where it does not end`);
    newest.outcome = undefined;
  }

  /** @returns the job's id */
  #progressed(order: string, event: RawEvent, revision: number): string {
    if (event.type !== 'put') {
      const newest = this.#progressKeys.get(order)!;
      this.#progressKeys.delete(order);
      newest.progress = undefined;
      return newest.job.id!;
    }
    const progress = JSON.parse(textOf(event.entry)) as Progress;
    const job = this.#jobs.jobs[this.runs[progress.run]!.data]!;
    const newest = this.#newest.get(job.id!)!;
    const isHeld = job.state === 'running' && event.entry.lease === job.lease && this.#isHolder(newest, progress.run);
    if (!isHeld) this.#report(job, `gets progress at ${revision} from a run that does not hold it`);
    if (progress.step < (newest.progress?.step ?? 0)) this.#report(job, `gets older progress at ${revision}`);
    newest.progress = progress;
    this.#progressKeys.set(order, newest);
    return job.id!;
  }

  #mayHold({ job, run: known }: Newest, index: number): boolean {
    const run = this.runs[index];
    if (run === undefined || (known ?? index) !== index) return false;
    return this.#jobs.jobs[run.data] === job && run.attempt === job.used! + 1 && run.from >= job.claimedAt!;
  }

  /** One claim has one run, which the first write reveals. */
  #isHolder(newest: Newest, index: number): boolean {
    if (!this.#mayHold(newest, index)) return false;
    newest.run = index;
    return true;
  }

  #now(id: string): Answers {
    const { job, progress, outcome } = this.#newest.get(id)!;
    const status = { ...nothing, data: this.#jobs.jobs.indexOf(job), attempt: job.used! };
    if (job.state === 'waiting' || job.state === 'delayed')
      return { get: { ...status, state: job.state }, result: 'waits' };
    if (job.state === 'running')
      return { get: { ...status, state: 'active', attempt: job.used! + 1, progress }, result: 'waits' };
    if (outcome === undefined) return noAnswers;
    const ended = { ...status, attempt: outcome.attempt, progress: outcome.progress, error: outcome.error };
    if (job.completedAt !== undefined) {
      const result = outcome.error === undefined ? outcome.result : 'ERR_RESULT_GONE';
      return { get: { ...ended, state: 'completed', result: outcome.result }, result };
    }
    return { get: job.state === 'failed' ? { ...ended, state: 'failed' } : undefined, result: 'JOB_FAILED' };
  }

  #report(job: SimJob, problem: string): void {
    this.#jobs.report(this.#jobs.jobs.indexOf(job), problem);
  }
}
