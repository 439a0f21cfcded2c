import type { RawEvent } from '@coterie/kv';
import type { RecipeContext } from './recipe-context.js';

/** One job. Its data is its index in the ledger. Clients set the fields up to `removable`, and the history the rest. */
export interface SimJob {
  readonly priority: number;
  readonly attempts: number;
  readonly backoffMs: number;
  /** Whether its handlers complete it with `job.complete`. */
  readonly hasEffects: boolean;
  /** By attempt: its delay, and the earliest true time at which that began. */
  readonly delays: Map<number, { readonly ms: number; readonly sinceMs: number }>;
  throws: number;
  /** The highest revision that a process had applied when it started a run that then succeeded. */
  succeededFrom?: number;
  removable?: boolean;
  state?: string | undefined;
  id?: string;
  /** Rises in the order of adding and of failed attempts. */
  rank?: number;
  used?: number;
  claimedAt?: number;
  /** The lease of its last claim. */
  lease?: unknown;
  completedAt?: number;
  /** The revision of each final failure, and the error of the last one. */
  readonly failedAt: number[];
  error?: string;
}

const moves = new Set([
  'new to waiting',
  'new to delayed',
  'delayed to waiting',
  'waiting to running',
  'running to waiting',
  'running to delayed',
  'running to failed',
  'running to gone',
  'failed to waiting',
  'failed to gone',
]);
const cancellations = new Set(['waiting to gone', 'delayed to gone']);
const jobKeys = /^(waiting|delayed|running|failed)\//;
const isUnfinished = ({ state }: SimJob): boolean => state === 'waiting' || state === 'delayed' || state === 'running';
export const textOf = ({ value }: { readonly value: Uint8Array }): string => Buffer.from(value).toString();

/** Follows every job through the store's history, and checks each move. */
export class JobLedger {
  readonly prefix: string;
  /** Each job with effects has a counter here. */
  readonly effectsPrefix: string;
  readonly jobs: SimJob[] = [];
  readonly unfinished = new Set<SimJob>();
  /** The ids that clients have passed to `cancel`. */
  readonly cancelable = new Set<string>();
  /** Whether clients call `drain`. `DrainLedger` then checks each removal. */
  isDrained = false;
  paused = false;
  /** Called after the checks of each revision, with the jobs that it has moved. */
  onRevision: ((revision: number, events: readonly RawEvent[], moved: readonly SimJob[]) => void) | undefined;
  readonly #context: RecipeContext;
  readonly #byKey = new Map<string, number>();
  readonly #name: string;
  #ranks = 0;

  constructor(context: RecipeContext, name: string) {
    this.prefix = `~recipes/queue/${name}/`;
    this.effectsPrefix = `~recipes/effects/${name}/`;
    this.#context = context;
    this.#name = name;
    context.world.counts.declare([...moves, 'lost', 'isolated', 'failed by strikes'].map((what) => `job ${what}`));
    context.world.events.on('revision', (revision, events) => this.#shown(revision, events));
  }

  report(data: number, problem: string): void {
    this.#context.report(`job queue: job ${data} of '${this.#name}' ${problem}`);
  }

  #shown(revision: number, events: readonly RawEvent[]): void {
    const { prefix, effectsPrefix } = this;
    // By job: the put of its new key, or else the delete of its old one.
    const changes = new Map<number, RawEvent>();
    const effects = new Set<number>();
    for (const event of events) {
      const key = event.type === 'put' ? event.entry.key : event.key;
      if (event.type === 'put' && key.startsWith(effectsPrefix)) effects.add(Number(key.slice(effectsPrefix.length)));
      if (key === `${prefix}waiting-paused`) this.paused = event.type === 'put';
      else if (event.type !== 'put') {
        const data = this.#byKey.get(key);
        if (data !== undefined && !changes.has(data)) changes.set(data, event);
        this.#byKey.delete(key);
      } else if (key.startsWith(prefix) && jobKeys.test(key.slice(prefix.length))) {
        const { data } = JSON.parse(textOf(event.entry)) as { data: number };
        // Only a strike writes a job in place.
        if (this.#byKey.get(key) === data) this.#context.count('job isolated');
        else changes.set(data, event);
        this.#byKey.set(key, data);
      }
    }
    const isLeaseEnd = events.some((event) => event.type === 'delete' && event.reason !== 'deleted');
    // The jobs of one transaction were added in the order of their data. Retries are in that of their events.
    const ordered = [...changes].sort(([a], [b]) => (this.jobs[a]!.state === 'running' ? 0 : a - b));
    for (const [data, event] of ordered) this.#move(data, event, revision, isLeaseEnd);
    for (const data of new Set([...changes.keys(), ...effects])) {
      const job = this.jobs[data]!;
      if (effects.has(data) !== (job.hasEffects && job.completedAt === revision))
        this.report(data, `has its effects apart from its completion, at ${revision}`);
      if ([...this.#byKey.values()].filter((each) => each === data).length > 1) this.report(data, 'is stored twice');
      for (const other of this.unfinished) {
        if (other !== job && other.id === job.id && isUnfinished(job)) this.report(data, `shares its id ${job.id}`);
        if (job.claimedAt === revision && other.state === 'waiting')
          if ((other.priority - job.priority || other.rank! - job.rank!) < 0)
            this.report(data, `is claimed before job ${this.jobs.indexOf(other)}`);
      }
    }
    const moved = ordered.map(([data]) => this.jobs[data]!);
    this.onRevision?.(revision, events, moved);
  }

  #move(data: number, event: RawEvent, revision: number, isLeaseEnd: boolean): void {
    const job = this.jobs[data]!;
    const [state, , id] = (event.type === 'put' ? event.entry.key.slice(this.prefix.length) : 'gone').split('/');
    const move = `${job.state ?? 'new'} to ${state}`;
    const wrong = (why: string): void => this.report(data, `moves from ${move} at ${revision}${why}`);
    const { used = 0, error = '' } = JSON.parse(event.type === 'put' ? textOf(event.entry) : '{}') as {
      used?: number;
      error?: string;
    };
    if (moves.has(move)) this.#context.count(`job ${move}`);
    else if (!cancellations.has(move) || !(this.isDrained || this.cancelable.has(job.id!)) || isLeaseEnd) wrong('');
    if (move === 'running to waiting' && isLeaseEnd) this.#context.count('job lost');
    if (state === 'running') {
      job.claimedAt = revision;
      job.lease = event.type === 'put' && event.entry.lease;
      if (this.paused) wrong(', while the queue is paused');
    } else if (move === 'running to gone') {
      job.completedAt = revision;
      if (isLeaseEnd || (job.succeededFrom ?? 0) < job.claimedAt!) wrong(', but its holder did not complete it');
    } else if (state === 'failed') {
      job.failedAt.push(revision);
      job.error = error;
      if (error.startsWith('the job lost')) this.#context.count('job failed by strikes');
      else if (used !== job.attempts) wrong(`, after ${used} of ${job.attempts} attempts`);
    } else if (move === 'failed to gone' && !isLeaseEnd && job.removable !== true) wrong(', but was not removed');
    if (id !== undefined && state !== 'failed' && (!isUnfinished(job) || used !== job.used))
      Object.assign(job, { id, used, rank: this.#ranks++ });
    job.state = state;
    if (isUnfinished(job)) this.unfinished.add(job);
    else this.unfinished.delete(job);
  }
}
