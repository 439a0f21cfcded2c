import type { JobLedger, SimJob } from './job-ledger.js';
import type { RecipeContext } from './recipe-context.js';

/** One call of `drain`. */
export interface DrainCall {
  readonly delayed: boolean;
  /** A revision that was committed before the call. */
  readonly from: number;
  /** The newest revision when it settled. */
  to: number;
  /** The job that its process added right after the call, without awaiting it. */
  readonly addedAfter: number;
  /** What it returned. A call that has failed may still remove jobs later. */
  removed?: number;
}

/** A job's time in one state. It ends with the revision `until`. */
interface Stay {
  readonly data: number;
  readonly state: string | undefined;
  readonly since: number;
  until: number;
  isRemoved: boolean;
}

/**
 * Compares the calls of `drain` with the history. A job that a call has counted although a worker claimed it makes its
 * number too high.
 */
export class DrainLedger {
  readonly calls: DrainCall[] = [];
  readonly #context: RecipeContext;
  readonly #jobs: JobLedger;
  readonly #stays: Stay[] = [];
  readonly #current = new Map<SimJob, Stay>();

  constructor(context: RecipeContext, jobs: JobLedger) {
    this.#context = context;
    this.#jobs = jobs;
    jobs.isDrained = true;
    jobs.onRevision = (revision, _events, moved) => {
      for (const job of moved) this.#moved(job, revision);
    };
  }

  /** Call it when the history is complete. */
  check(): void {
    const removals = this.#stays
      .filter(({ isRemoved }) => isRemoved)
      .map((stay) => ({ stay, by: this.calls.filter((call) => mayRemove(call, stay)) }));
    for (const { stay, by } of removals)
      if (by.length === 0) this.#jobs.report(stay.data, `is removed at ${stay.until}, where no drain may remove it`);
    for (const call of this.calls) {
      if (call.removed === undefined) continue;
      const possible = removals.filter(({ by }) => by.includes(call));
      const certain = possible.filter(({ by }) => by.length === 1);
      const name = `a drain between ${call.from} and ${call.to}`;
      if (call.removed < certain.length || call.removed > possible.length)
        this.#context.report(
          `job drains: ${name} returns ${call.removed}, not ${certain.length} to ${possible.length}`,
        );
      for (const stay of this.#stays)
        if (covers(call, stay) && stay.since <= call.from && stay.until > call.to)
          this.#jobs.report(stay.data, `is still ${stay.state} after ${name}`);
    }
  }

  #moved(job: SimJob, revision: number): void {
    const before = this.#current.get(job);
    if (before !== undefined) {
      before.until = revision;
      before.isRemoved = job.state === 'gone' && (before.state === 'waiting' || before.state === 'delayed');
    }
    const data = this.#jobs.jobs.indexOf(job);
    const stay = { data, state: job.state, since: revision, until: Infinity, isRemoved: false };
    this.#stays.push(stay);
    this.#current.set(job, stay);
  }
}

const covers = ({ delayed }: DrainCall, { state }: Stay): boolean =>
  state === 'waiting' || (state === 'delayed' && delayed);

function mayRemove(call: DrainCall, stay: Stay): boolean {
  const isInTime = stay.until > call.from && (call.removed === undefined ? stay.since : stay.until) <= call.to;
  return covers(call, stay) && isInTime && stay.data !== call.addedAfter;
}
