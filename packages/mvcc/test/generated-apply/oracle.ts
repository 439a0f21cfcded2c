import {
  type AddOperation,
  type CommandOutcome,
  featureLevels,
  type KeyRequest,
  type LeaseHandle,
  type Operation,
  type OperationResult,
  onlyKey,
  type RawEntry,
} from '@coterie/kv/commands';
import { NaiveModel } from '@coterie/kv/testing';
import type { KeyedRecord } from '@coterie/store';
import type { QuotaUse } from '../../src/apply/quota/quotas.js';
import type { ReplicatedState } from '../../src/apply/state/replicated-state.js';
import { check, checkSame } from './same.js';
import { limits } from './small-limits.js';

type Events = NaiveModel['history'][number]['events'];

const bytesOf = (entry: RawEntry | undefined): number => (entry ? entry.key.length + entry.value.length + 64 : 0);
const sum = <T>(items: readonly T[], of: (item: T) => number): number => items.reduce((n, each) => n + of(each), 0);
const usedBy = (entries: readonly RawEntry[], prefix: string): number =>
  sum(entries, (entry) => (entry.key.startsWith(prefix) ? bytesOf(entry) : 0));
const jobName = /\/(waiting|delayed|running)\/[0-9a-f]{24}(\/[^/]+)\/\d\.job$/;
const isNamedAsLeasedJob = (key: string): boolean => /^[dr]/.test(jobName.exec(key)?.[1] ?? '');
/** A key with a job's name, without the parts that a move changes. */
const jobOf = (key: string): string => key.replace(jobName, '\u0100$2');

/** What a command ran on. */
export interface Context {
  readonly level: number;
  readonly quotas: readonly QuotaUse[];
}

/**
 * Follows apply with the naive model, which has no limits. It recounts what each command would do, and so decides
 * independently whether a limit on changes must refuse it.
 */
export class Oracle {
  readonly model = new NaiveModel();
  /** Every key that was ever seen on a lease, by the lease's id. */
  readonly #everAttached = new Map<number, Set<string>>();
  readonly #note: (event: string) => void;

  constructor(note: (event: string) => void) {
    this.#note = note;
  }

  /** Below level 7 nothing is a job. At level 7 the name decides. The rise to level 8 records what was so before. */
  inferJobs(level: number): void {
    const named = this.model.live.filter(({ key, lease }) => lease !== 0 && isNamedAsLeasedJob(key));
    this.model.leases.jobs = new WeakSet(level < featureLevels.counters ? [] : named);
  }

  write(request: KeyRequest, outcome: CommandOutcome, context: Context): void {
    const { model } = this;
    const before = { live: model.live, leases: model.leases, revision: model.revision };
    if (request.kind === 'revokeLease') this.#noteEnd(request.id, context);
    model.featureLevel = context.level;
    const expected = model.execute(request);
    const events = model.history.pop()?.events ?? [];
    const ran = request.kind === 'txn' && expected.kind === 'txn' ? [...operationsRun(request, expected)] : [];
    const exceeded = [...this.#sizesExceeded(request, ran, events), ...this.#quotasExceeded(events, context)];
    if (this.#tooManyLeases(request, before, context)) exceeded.push('ERR_OVERLOADED');
    if (outcome.kind === 'refused' && ('limit' in outcome || outcome.code === 'ERR_OVERLOADED')) {
      const reason = 'limit' in outcome ? `${outcome.code} ${outcome.limit}` : outcome.code;
      const justified = expected.kind === 'refused' || exceeded.includes(reason) || isReadLimit(reason, context);
      check(justified, 'only a limit that is exceeded refuses a command', { request, outcome, exceeded });
      Object.assign(model, before);
      return;
    }
    checkSame(outcome, expected, "an outcome is the model's");
    check(exceeded.length === 0, 'a command that exceeds a limit is refused', { request, exceeded });
    const found = sum(ran, keysFound);
    check(context.level < featureLevels.jobRecords || found <= limits.scanKeys, 'ranges visit at most scanKeys', found);
    this.#noteCrossings(before.live, events, context);
    if (request.kind === 'add' && request.ttlMs !== undefined && events[0]?.before !== undefined)
      this.#noteCounter(request, events[0].before, context);
  }

  #noteCounter({ restartTtl }: AddOperation, { lease, value }: RawEntry, { level }: Context): void {
    if (restartTtl) this.#note(lease === 0 ? 'restartTtl sets a TTL' : 'restartTtl replaces a lease');
    else if (lease === 0 && Number(Buffer.from(value).toString()) <= 0)
      this.#note(`a refunded counter ${level < featureLevels.counterTtls ? 'stays permanent' : 'gets a TTL'}`);
  }

  /** @param ended whether apply ended the lease, which it may defer */
  expire({ id, generation }: LeaseHandle, ended: boolean, mayDefer: boolean, context: Context): void {
    const lease = this.model.leases.find(id);
    if (lease?.generation !== generation || lease.deadlineMs > this.model.leases.nowMs) return;
    check(ended || mayDefer, 'the first expiry of an entry is not deferred');
    if (!ended) return;
    this.#noteEnd(id, context);
    this.model.execute({ kind: 'revokeLease', id, generation });
    this.model.history.pop();
  }

  /** Keys and leases are the model's, and all counts equal a recount. */
  checkState(state: ReplicatedState, records: readonly KeyedRecord[]): void {
    const { live, leases, revision, compactRevision } = this.model;
    const entries = records.map(({ key, record: { value, createRevision, modRevision, version, lease } }) => {
      return { key, value, createRevision, modRevision, version, lease };
    });
    checkSame(entries, live, "the keys are the model's");
    for (const { id, generation, ttlMs, deadlineMs, own } of leases.all) {
      const its = live.filter(({ lease }) => lease === id);
      const usage = { generation, ttlMs, deadlineMs, own, keys: its.length, bytes: sum(its, bytesOf) };
      const actual = [state.leases.usage(id), state.leases.keysOf(id)];
      checkSame(actual, [usage, its.map(({ key }) => key)], "the leases are the model's");
    }
    this.#checkJobMarks(state);
    const { count, ownCount, keyBytes } = state.leases;
    checkSame(
      [state.revision, state.compactRevision, state.content.keys, count, ownCount, keyBytes],
      [revision, compactRevision, live.length, leases.all.length, ownLeases(leases), leasedKeyBytes(live)],
      'counts equal a recount',
    );
    const quotas = state.quotas.list();
    for (const { prefix, used } of quotas) {
      const cursor = state.quotas.uncounted().find((each) => each.prefix === prefix)?.range.start;
      const counted = cursor === undefined ? live : live.filter(({ key }) => key < cursor);
      checkSame(used, usedBy(counted, prefix), 'quotas equal a recount');
    }
    check(quotas.length <= limits.quotas + 1 && state.sessions.size <= limits.sessions, 'tables keep their limits');
  }

  /** A mark that outlives its key is in no checkpoint, so only a replica that has not restarted would act on it. */
  #checkJobMarks(state: ReplicatedState): void {
    const { live, leases } = this.model;
    const recorded = state.featureLevel >= featureLevels.jobRecords;
    const isJob = (entry: RawEntry): boolean => (recorded ? leases.jobs.has(entry) : isNamedAsLeasedJob(entry.key));
    for (const { id } of leases.all) {
      const its = live.filter(({ lease }) => lease === id);
      const seen = new Set([...(this.#everAttached.get(id) ?? []), ...its.map(({ key }) => key)]);
      this.#everAttached.set(id, seen);
      const marked = [...seen].filter((key) => state.leases.isJob(id, key)).sort();
      const jobs = its.filter(isJob).map(({ key }) => key);
      checkSame(marked, jobs, "a lease's jobs are the model's");
    }
  }

  #sizesExceeded(request: KeyRequest, ran: readonly Ran[], events: Events): string[] {
    // The limits of a lease bound its end.
    if (request.kind === 'revokeLease') return [];
    const sizes: [size: number, limit: number][] = [
      [events.length, limits.changesPerRevision],
      [sum(events, ({ before, after }) => bytesOf(before) + bytesOf(after)), limits.revisionBytes],
      [sum(ran, ([, result]) => sum(entriesOf(result), bytesOf)), limits.resultBytes],
      [Math.max(0, ...ran.filter(([{ kind }]) => kind === 'range').map(keysFound)), limits.txnRangeEntries],
    ];
    const attaches = events.some(({ after }) => after?.lease);
    for (const id of attaches ? events.flatMap(({ before, after }) => [before?.lease, after?.lease]) : []) {
      const its = this.model.live.filter(({ lease }) => lease !== 0 && lease === id);
      const share = ran.some(([each]) => each.kind === 'delete' && each.claim?.lease === id) ? 1 / 2 : 1;
      sizes.push([its.length, limits.leaseKeys * share], [sum(its, bytesOf), limits.revisionBytes * share]);
    }
    return sizes.filter(([size, limit]) => size > limit).map(([, limit]) => `ERR_TOO_LARGE ${limit}`);
  }

  /** From level 8, a job that leaves its lease is charged to the key that it had. A copy of it is not. */
  #quotasExceeded(events: Events, { level, quotas }: Context): string[] {
    const jobs = events.filter(({ before, after }) => before && !after && this.model.leases.jobs.has(before));
    const formerKey = (event: Events[number]): string => {
      const sameJob = ({ key }: Events[number]): boolean => jobOf(key) === jobOf(event.key);
      const isFirst = events.find((each) => each.before === undefined && sameJob(each)) === event;
      return (isFirst ? jobs.findLast(sameJob)?.key : undefined) ?? event.key;
    };
    const exceeded = (keyOf: typeof formerKey) =>
      quotas.filter(({ prefix, bytes, used, counting }) => {
        const within = events.filter((event) => keyOf(event).startsWith(prefix));
        const growth = sum(within, ({ before, after }) => bytesOf(after) - bytesOf(before));
        return level >= featureLevels.quotas && !counting && growth > 0 && used + growth > bytes;
      });
    const plain = exceeded(({ key }) => key);
    const refusing = level < featureLevels.jobRecords || plain.length === 0 ? plain : exceeded(formerKey);
    if (refusing.length < plain.length) this.#note('a job returns past a quota');
    return refusing.map(({ bytes }) => `ERR_NO_SPACE ${bytes}`);
  }

  #tooManyLeases(request: KeyRequest, before: Pick<NaiveModel, 'live' | 'leases'>, { level }: Context): boolean {
    const { leases } = this.model;
    const [all, own] = [leases.all.length, ownLeases(leases)];
    if (leases.generation === before.leases.generation || all <= limits.leases) return false;
    if (level < featureLevels.expiry) return true;
    if (request.kind === 'grantLease') return all - own > limits.leases;
    return (
      own > ownLeases(before.leases) && (own > limits.ttlKeys || leasedKeyBytes(before.live) >= limits.ttlKeyBytes)
    );
  }

  #noteEnd(id: number, { level }: Context): void {
    for (const entry of level < featureLevels.jobRecords ? [] : this.model.live)
      if (entry.lease === id && jobName.test(entry.key))
        this.#note(this.model.leases.jobs.has(entry) ? 'a job returns' : 'a key with the name of a job ends');
  }

  /** Notes the limits that an accepted transaction exceeded between two of its changes. */
  #noteCrossings(before: readonly RawEntry[], events: Events, { level, quotas }: Context): void {
    if (events.length < 2) return;
    const crosses = (name: string, limit: number, weight: (entry: RawEntry) => number): void => {
      let now = sum(before, weight);
      const steps = events.map(
        (each) => (now += (each.after ? weight(each.after) : 0) - (each.before ? weight(each.before) : 0)),
      );
      if (sum(before, weight) <= limit && Math.max(...steps) > limit && now <= limit) this.#note(`${name} and back`);
    };
    const { leases } = this.model;
    for (const { id } of leases.all) crosses('leaseKeys', limits.leaseKeys, ({ lease }) => Number(lease === id));
    crosses('ttlKeys', limits.ttlKeys, ({ lease }) => Number(lease !== 0 && leases.find(lease)?.own !== false));
    for (const { prefix, bytes } of level < featureLevels.quotas ? [] : quotas)
      crosses('a quota', bytes, (entry) => usedBy([entry], prefix));
  }
}

const ownLeases = ({ all }: NaiveModel['leases']): number => sum(all, ({ own }) => Number(own));
const leasedKeyBytes = (live: readonly RawEntry[]): number => sum(live, ({ key, lease }) => (lease ? key.length : 0));

/** The model does not measure reads. The comparison with the last release shows that these limits refuse no more. */
function isReadLimit(reason: string, { level }: Context): boolean {
  const { txnRangeEntries, resultBytes, scanBytes, revisionBytes, scanKeys } = limits;
  const values = [txnRangeEntries, resultBytes];
  if (level >= featureLevels.counters) values.push(scanBytes, revisionBytes, revisionBytes / 2);
  if (level >= featureLevels.jobRecords) values.push(scanKeys);
  return values.some((limit) => reason === `ERR_TOO_LARGE ${limit}`);
}

type Ran = readonly [Operation, OperationResult];

function* operationsRun(operation: Operation, result: OperationResult): Generator<Ran> {
  if (operation.kind !== 'txn' || result.kind !== 'txn') return yield [operation, result];
  for (const [at, each] of (result.succeeded ? operation.success : operation.failure).entries())
    yield* operationsRun(each, result.results[at]!);
}

/** How many keys a range must have visited for its result. */
function keysFound([operation, result]: Ran): number {
  if (!('range' in operation) || onlyKey(operation.range) !== undefined) return 0;
  if (result.kind === 'range') return result.count ?? result.entries.length + Number(result.more);
  return result.kind === 'delete' ? result.deleted : 0;
}

function entriesOf(result: OperationResult): readonly (RawEntry | undefined)[] {
  if (result.kind === 'range') return result.entries;
  return result.kind === 'get' ? [result.entry] : 'prev' in result ? [result.prev].flat() : [];
}
