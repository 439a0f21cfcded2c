import { describeThrown } from '@coterie/errors';
import type { AnyKv, CallOptions, Compare, Kv } from '@coterie/kv';
import { isLasting, revisionIsGone } from '../kernel/errors.js';
import { follow } from '../kernel/follow.js';
import { keyOf } from '../kernel/names.js';
import type { Loop } from '../kernel/retry.js';

/** A run that has completed or failed. */
export interface EndedRun {
  readonly id: string;
  readonly scheduledAt: Date;
  readonly ok: boolean;
  readonly error?: string;
  /** The name of the peer that ran it. */
  readonly by: string;
}

/** The stored form of an ended run. */
export interface RunRecord extends Omit<EndedRun, 'scheduledAt'> {
  readonly at: number;
}

/** How many runs of each job are kept. */
const keptMax = 20;
/** Errors are truncated, so that a run can be recorded whatever it threw. */
const errorMax = 1_000;

/** What a run threw. Applications compare an error's text, so it gets neither its code nor its causes. */
export function errorTextOf(thrown: unknown): string {
  try {
    const text = String(thrown);
    return text.startsWith('[object ') ? describeThrown(thrown) : text;
  } catch {
    return describeThrown(thrown);
  }
}

/** The latest runs of a job, ordered by due time. */
export class RunHistory {
  readonly #kv: Kv<string, RunRecord>;
  readonly #prefix: string;

  constructor(kv: AnyKv, name: string) {
    this.#kv = kv.withEncoding<RunRecord>({ value: 'json' }).withEncoding({ key: 'utf8' });
    this.#prefix = `${keyOf('cron-runs', name)}/`;
  }

  /** The operation that records a run. */
  putOf(record: RunRecord): ReturnType<Kv<string, RunRecord>['op']['put']> {
    const { error } = record;
    const short = error === undefined ? record : { ...record, error: error.slice(0, errorMax) };
    return this.#kv.op.put(this.#keyOf(record.at), short);
  }

  /** Keys of one length sort by time. */
  #keyOf(at: number): string {
    return this.#prefix + new Date(at).toISOString();
  }

  /** Passes while the run that was due at this time has no record. */
  isUnrecorded(at: number): Compare<string, RunRecord> {
    return this.#kv.cmp.version(this.#keyOf(at), '==', 0);
  }

  /** The runs that have no record. */
  async unrecorded<R extends { readonly at: number }>(runs: readonly R[], opts: CallOptions): Promise<R[]> {
    const records = await Promise.all(runs.map(({ at }) => this.#kv.get(this.#keyOf(at), opts)));
    return runs.filter((_run, index) => records[index] === undefined);
  }

  /** Whether there were records at a revision and are none now; false if the store no longer has that revision. */
  async clearedSince(revision: number, opts: CallOptions): Promise<boolean> {
    const isEmpty = async (at?: number): Promise<boolean> => {
      const read = { ...opts, revision: at, keysOnly: true, limit: 1 } as const;
      return (await this.#kv.range({ prefix: this.#prefix }, read)).entries.length === 0;
    };
    try {
      return (await isEmpty()) && !(await isEmpty(revision));
    } catch (error) {
      if (revisionIsGone(error)) return false;
      throw error;
    }
  }

  /** Deletes all but the latest records. */
  async prune(): Promise<void> {
    const range = { prefix: this.#prefix };
    const { entries } = await this.#kv.range(range, {
      reverse: true,
      keysOnly: true,
      limit: keptMax + 1,
      consistency: 'serializable',
    });
    const oldest = entries[keptMax];
    if (oldest !== undefined) await this.#kv.delete({ ...range, lte: oldest.key });
  }

  async clear(opts: CallOptions): Promise<void> {
    await this.#kv.delete({ prefix: this.#prefix }, opts);
  }

  /**
   * The stored runs, ordered by due time.
   * @throws CoterieError the errors of any read
   */
  async latest(opts: CallOptions): Promise<readonly EndedRun[]> {
    const range = { prefix: this.#prefix };
    const { entries } = await this.#kv.range(range, { ...opts, reverse: true, limit: keptMax });
    return entries.map(({ value }) => endedOf(value)).reverse();
  }

  /** Yields runs as they end from now on, on any peer. */
  async *follow(loop: Loop): AsyncGenerator<EndedRun, undefined> {
    const following = { ...loop, since: 'changes', isFatal: isLasting } as const;
    for await (const { events } of follow(this.#kv, () => [{ prefix: this.#prefix }], following))
      for (const event of events) if (event.type === 'put') yield endedOf(event.entry.value);
    return undefined;
  }
}

function endedOf({ at, ...run }: RunRecord): EndedRun {
  return { ...run, scheduledAt: new Date(at) };
}
