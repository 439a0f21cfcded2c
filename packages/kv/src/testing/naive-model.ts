import type {
  AddOperation,
  Comparison,
  DeleteOperation,
  KeyRequest,
  Operation,
  OperationResult,
  PutOperation,
  RangeOperation,
  RawEntry,
  RawRange,
  TxnOperation,
} from '../command/operation.js';
import type { CommandOutcome, Refusal } from '../command/refusal.js';
import type { RawBatch, RawEvent, WatchRequest } from '../engine/engine.js';
import type { BinaryKey, DeleteReason, KeyRange } from '../command/binary-key.js';
import { inRange } from '../command/key-range.js';
import { featureLevels, newestFeatureLevel } from '../features.js';
import { NaiveLeases, Stop } from './naive-leases.js';

/** One change of one key. `after` undefined: deleted; `before` undefined: created. */
export interface NaiveEvent {
  readonly key: BinaryKey;
  readonly after: RawEntry | undefined;
  readonly before: RawEntry | undefined;
  /** Set if the key was deleted because its lease ended. */
  readonly reason?: DeleteReason;
}
/** The changes of one revision, in order. */
export interface NaiveChange {
  readonly revision: number;
  readonly events: readonly NaiveEvent[];
}

/** Which branch a txn takes, and those of the txns in that branch, in order. */
interface Choice {
  readonly succeeded: boolean;
  readonly inner: readonly Choice[];
}

/**
 * The semantics of the store in their simplest form: arrays that are scanned linearly, and a history that is never
 * discarded. A real store must give the same results.
 *
 * It shares no code with the store, only the shapes of requests and results. It has no limits of size or number.
 */
export class NaiveModel {
  revision = 1;
  compactRevision = 0;
  /** The live entries, in key order. */
  live: readonly RawEntry[] = [];
  /** Every change there ever was, compacted ones too. */
  readonly history: NaiveChange[] = [];
  leases = new NaiveLeases();
  /** The feature level whose rules apply. */
  featureLevel = newestFeatureLevel;

  /** Applies one command atomically. A refused command changes nothing. */
  execute(request: KeyRequest): CommandOutcome {
    const work = new Work(this);
    try {
      const outcome = request.kind === 'compact' ? this.#compact(request.revision) : work.command(request);
      this.#take(work);
      return outcome;
    } catch (error) {
      if (error instanceof Stop) return error.refusal;
      throw error;
    }
  }

  #take(work: Work): void {
    this.leases = work.leases;
    for (const { id, own } of this.leases.all) {
      // The lease that a key's TTL created ends with that key.
      if (own && work.now.every(({ lease }) => lease !== id)) this.leases.end(id);
    }
    if (work.events.length === 0) return;
    // A job that is rewritten, or moved within its queue, is still a job.
    const former = work.events.flatMap(({ before }) => (before && this.leases.jobs.has(before) ? [before] : []));
    for (const { after } of work.events)
      if (after && former.some((job) => sameJob(job, after))) work.markJob(after.key);
    this.revision++;
    this.live = work.now;
    this.history.push({ revision: this.revision, events: work.events });
  }

  /** Ends the leases whose time is over, each in a revision of its own. @returns whether there were any */
  expire(nowMs: number): boolean {
    this.leases.nowMs = Math.max(this.leases.nowMs, nowMs);
    const over = this.leases.all.filter(({ deadlineMs }) => deadlineMs <= this.leases.nowMs);
    for (const { id } of over) {
      const work = new Work(this);
      work.endLease(id, 'expired');
      this.#take(work);
    }
    return over.length > 0;
  }

  /** The keys of a lease in order. */
  keysOf(lease: number): readonly BinaryKey[] {
    return this.live.filter((entry) => entry.lease === lease).map(({ key }) => key);
  }

  #compact(revision: number): CommandOutcome {
    const { compactRevision } = this;
    if (revision <= compactRevision) throw new Stop({ kind: 'refused', code: 'ERR_COMPACTED', compactRevision });
    if (revision > this.revision) {
      throw new Stop({ kind: 'refused', code: 'ERR_FUTURE_REVISION', revision: this.revision });
    }
    this.compactRevision = revision;
    return { kind: 'compact', revision: this.revision };
  }

  /** Why a revision cannot be read: it is compacted, or in the future. The compact revision itself is readable. */
  unreadable(revision: number): Refusal | undefined {
    const { compactRevision } = this;
    if (revision > this.revision) return { kind: 'refused', code: 'ERR_FUTURE_REVISION', revision: this.revision };
    return revision < compactRevision ? { kind: 'refused', code: 'ERR_COMPACTED', compactRevision } : undefined;
  }

  /** The live entries at a revision, in key order. It replays the history up to that revision. */
  at(revision = this.revision): readonly RawEntry[] {
    if (revision === this.revision) return this.live;
    const entries = new Map<BinaryKey, RawEntry>();
    for (const change of this.history) {
      if (change.revision > revision) break;
      for (const { key, after } of change.events) {
        if (after === undefined) entries.delete(key);
        else entries.set(key, after);
      }
    }
    return [...entries.values()].sort(byKey);
  }

  get(key: BinaryKey, revision?: number): RawEntry | undefined {
    return this.at(revision).find((entry) => entry.key === key);
  }

  range(request: Omit<RangeOperation, 'kind'>, revision?: number): RawRange {
    return rangeOf(this.at(revision), request);
  }

  /** The initial state that a watch with `initial` receives at a revision: one batch, which may be empty. */
  initialEvents({ ranges, only }: WatchRequest, revision: number): readonly RawEvent[] {
    if (only === 'delete') return [];
    const watched = this.at(revision).filter(({ key }) => ranges.some((range) => within(key, range)));
    return watched.map((entry) => ({ type: 'put', entry }));
  }

  /** The batches that a watch receives from revision `from` on: one per revision with matching changes. */
  changes(request: WatchRequest, from: number): readonly RawBatch[] {
    return this.history
      .filter(({ revision }) => revision >= from)
      .map(({ revision, events }) => ({ kind: 'change' as const, revision, events: shown(events, revision, request) }))
      .filter(({ events }) => events.length > 0);
  }
}

function shown(events: readonly NaiveEvent[], revision: number, { ranges, only, prev }: WatchRequest): RawEvent[] {
  return events
    .filter(({ key }) => ranges.some((range) => within(key, range)))
    .filter(({ after }) => only === undefined || only === (after === undefined ? 'delete' : 'put'))
    .map(({ key, after, before, reason }) => {
      const seen = prev && before !== undefined ? { prev: before } : undefined;
      if (after !== undefined) return { type: 'put', entry: after, ...seen };
      return { type: 'delete', key, modRevision: revision, ...seen, reason: reason ?? 'deleted' };
    });
}

/** Queue, state, order, id and losses of a job that can have a lease. */
const leasedJob = /^(.*\/)(running|delayed)\/([0-9a-f]{24})\/([^/]+)\/([0-9])\.job$/s;

function sameJob(a: RawEntry, b: RawEntry): boolean {
  return a.key.replace(leasedJob, '$1$4') === b.key.replace(leasedJob, '$1$4');
}

function byKey(a: RawEntry, b: RawEntry): number {
  return a.key < b.key ? -1 : 1;
}

function within(key: BinaryKey, { start, end }: KeyRange): boolean {
  return key >= start && (end === undefined || key < end);
}

function rangeOf(state: readonly RawEntry[], request: Omit<RangeOperation, 'kind'>): RawRange {
  const all = state.filter(({ key }) => within(key, request.range));
  if (request.countOnly) return { entries: [], more: false, count: all.length };
  if (request.reverse) all.reverse();
  const cut = request.limit === 0 ? all : all.slice(0, request.limit);
  const entries = request.keysOnly ? cut.map((entry) => ({ ...entry, value: new Uint8Array(0) })) : cut;
  return { entries, more: cut.length < all.length };
}

/** Parses a counter in its canonical decimal form. A missing key is 0. */
function numberOf(entry: RawEntry | undefined): number {
  const text = entry === undefined ? '0' : String.fromCharCode(...entry.value);
  if (/^(0|-?[1-9][0-9]*)$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
  throw new Stop({ kind: 'refused', code: 'ERR_NOT_A_NUMBER' });
}

function sumOf(entry: RawEntry | undefined, { delta, min, max }: AddOperation): number | undefined {
  const sum = numberOf(entry) + delta;
  if (!Number.isSafeInteger(sum)) return undefined;
  if (min !== undefined && sum < min) return undefined;
  return max !== undefined && sum > max ? undefined : sum;
}

/** A command that is being applied, with the state before it and the current state. */
class Work {
  readonly before: readonly RawEntry[];
  readonly #revision: number;
  now: readonly RawEntry[];
  readonly events: NaiveEvent[] = [];
  readonly leases: NaiveLeases;
  /** The leases that puts may refer to. Those that the same command creates are excluded. */
  readonly #leasesBefore: NaiveLeases;
  readonly #featureLevel: number;

  constructor({ live, revision, leases, featureLevel }: NaiveModel) {
    this.leases = leases.copy();
    this.#leasesBefore = leases.copy();
    this.before = live;
    this.now = live;
    this.#revision = revision;
    this.#featureLevel = featureLevel;
  }

  /** The new revision as soon as something has changed. */
  get revision(): number {
    return this.events.length === 0 ? this.#revision : this.#revision + 1;
  }

  command(request: Exclude<KeyRequest, { kind: 'compact' }>): CommandOutcome {
    switch (request.kind) {
      case 'put':
      case 'delete': {
        const { kind, ifRevision } = request;
        const key = kind === 'put' ? request.key : request.range.start;
        const current = find(this.before, key);
        if (ifRevision !== undefined && ifRevision !== (current?.modRevision ?? 0)) {
          return { kind, ok: false, revision: this.revision, ...(current === undefined ? {} : { current }) };
        }
        const result = kind === 'put' ? this.#put(request) : this.#delete(request);
        return { ...result, ok: true, revision: this.revision };
      }
      case 'add': {
        const current = this.#counter(this.before, request);
        const value = sumOf(current, request);
        if (value === undefined) return { kind: 'add', ok: false, revision: this.revision, value: numberOf(current) };
        return { ...this.#add(request, value), ok: true, revision: this.revision };
      }
      case 'txn': {
        const choice = this.#choose(request);
        const results = this.#branch(request, choice);
        return { kind: 'txn', revision: this.revision, succeeded: choice.succeeded, results };
      }
      case 'revokeLease': {
        this.leases.get(request.id, request.generation);
        const { within } = request;
        if (within !== undefined)
          for (const { key } of this.now.filter(({ lease }) => lease === request.id))
            if (!within.some((range) => inRange(key, range)))
              throw new Stop({ kind: 'refused', code: 'ERR_PERMISSION' });
        const deleted = this.endLease(request.id, 'revoked');
        return { kind: 'revokeLease', revision: this.revision, deleted };
      }
      default:
        return this.leases.run(request, this.revision);
    }
  }

  markJob(key: BinaryKey): void {
    const entry = find(this.now, key)!;
    if (entry.lease !== 0 && leasedJob.test(key)) this.leases.jobs.add(entry);
  }

  /** @returns how many keys were deleted with it */
  endLease(id: number, reason: DeleteReason): number {
    const gone = this.now.filter(({ lease }) => lease === id);
    for (const entry of gone) this.events.push({ key: entry.key, before: entry, after: undefined, reason });
    this.now = this.now.filter(({ lease }) => lease !== id);
    this.leases.end(id);
    for (const { key, value } of gone.filter((entry) => this.leases.jobs.has(entry))) {
      const [, queue, state, order, job, losses] = leasedJob.exec(key)!;
      const waiting = `${queue}waiting/${order}/${job}/${Math.min(9, Number(losses) + Number(state === 'running'))}.job`;
      if (find(this.now, waiting) === undefined && gone.every((each) => each.key !== waiting))
        this.#set(waiting, value, 0);
    }
    return gone.length;
  }

  /** Runs before any change, so that the compares of nested txns see the same state. */
  #choose({ compare, success, failure }: TxnOperation): Choice {
    const succeeded =
      compare.every((comparison) => this.#holds(comparison)) &&
      success.every((each) => each.kind !== 'add' || sumOf(this.#counter(this.before, each), each) !== undefined);
    const inner: Choice[] = [];
    for (const each of succeeded ? success : failure) if (each.kind === 'txn') inner.push(this.#choose(each));
    return { succeeded, inner };
  }

  #branch({ success, failure }: TxnOperation, { succeeded, inner }: Choice): OperationResult[] {
    const choices = [...inner];
    return (succeeded ? success : failure).map((each) => {
      if (each.kind !== 'txn') return this.#operation(each);
      const choice = choices.shift()!;
      const results = this.#branch(each, choice);
      return { kind: 'txn', revision: this.revision, succeeded: choice.succeeded, results };
    });
  }

  #operation(operation: Exclude<Operation, TxnOperation>): OperationResult {
    switch (operation.kind) {
      case 'put':
        return this.#put(operation);
      case 'delete':
        return this.#delete(operation);
      case 'get': {
        const entry = find(this.now, operation.key);
        return entry === undefined ? { kind: 'get' } : { kind: 'get', entry };
      }
      case 'range':
        return { kind: 'range', revision: this.revision, ...rangeOf(this.now, operation) };
      case 'add': {
        const current = this.#counter(this.now, operation);
        const value = sumOf(current, operation);
        // Only in a failure branch: the bounds in a success branch are among its compares.
        if (value === undefined) throw new Stop({ kind: 'refused', code: 'ERR_CONFLICT' });
        return this.#add(operation, value);
      }
    }
  }

  /** Every key of the range must pass. An empty range is compared as a missing key, which has no value. */
  #holds({ target, sign, operand, range }: Comparison): boolean {
    const found: (RawEntry | undefined)[] = this.before.filter(({ key }) => within(key, range));
    if (found.length === 0) found.push(undefined);
    return found.every((entry) => {
      if (target === 'value') return entry !== undefined && signHolds(sign, bytesOrder(entry.value, operand));
      return signHolds(sign, (entry === undefined ? 0 : entry[target]) - operand);
    });
  }

  #put(put: PutOperation): Extract<OperationResult, { kind: 'put' }> {
    const { value, prev, lease, ttlMs } = put;
    const place =
      (this.#revision + 1).toString(16).padStart(14, '0') + this.events.length.toString(16).padStart(4, '0');
    const key = put.enqueue ? put.key.replace(/[0-9a-f]{18}(?=\/[^/]+\/[0-9]\.job$)/, place) : put.key;
    const had = find(this.now, key)?.lease ?? 0;
    let chosen = lease === 'keep' ? had : (lease ?? 0);
    if (ttlMs !== undefined) chosen = this.leases.grant(0, ttlMs, true).id;
    else if (typeof lease === 'number') this.#leasesBefore.get(lease);
    const before = this.#set(key, value, chosen);
    if (put.enqueue) this.markJob(key);
    return prev && before !== undefined ? { kind: 'put', prev: before } : { kind: 'put' };
  }

  /** An add with a TTL does not continue a key whose own TTL has run out, unless it only restarts that. */
  #counter(state: readonly RawEntry[], { key, delta, ttlMs, restartTtl }: AddOperation): RawEntry | undefined {
    const entry = find(state, key);
    if (restartTtl && delta === 0) return entry;
    const lease = ttlMs === undefined ? undefined : this.leases.find(entry?.lease ?? 0);
    return lease?.own === true && lease.deadlineMs <= this.leases.nowMs ? undefined : entry;
  }

  #add(add: AddOperation, value: number): Extract<OperationResult, { kind: 'add' }> {
    const { key, ttlMs } = add;
    const old = this.#counter(this.now, add);
    let id = old?.lease ?? 0;
    const isRefunded = this.#featureLevel >= featureLevels.counterTtls && id === 0 && numberOf(old) <= 0;
    const getsTtl = old === undefined || isRefunded || add.restartTtl;
    if (ttlMs !== undefined && getsTtl) id = this.leases.grant(0, ttlMs, true).id;
    this.#set(key, new TextEncoder().encode(String(value)), id);
    if (ttlMs === undefined || id === 0) return { kind: 'add', value };
    const leftMs = this.leases.get(id).deadlineMs - this.leases.nowMs;
    return { kind: 'add', value, remainingMs: Math.max(0, Math.round(leftMs)) };
  }

  #set(key: BinaryKey, value: Uint8Array, lease: number): RawEntry | undefined {
    const before = find(this.now, key);
    const next = this.#revision + 1;
    const createRevision = before === undefined ? next : before.createRevision;
    const version = before === undefined ? 1 : before.version + 1;
    const after = { key, value, createRevision, modRevision: next, version, lease };
    this.#once(key);
    this.events.push({ key, before, after });
    this.now = this.now.toSpliced(place(this.now, key), before === undefined ? 0 : 1, after);
    return before;
  }

  #delete(operation: DeleteOperation): Extract<OperationResult, { kind: 'delete' }> {
    const { range, claim } = operation;
    const gone = this.now.filter(({ key }) => within(key, range)).slice(0, claim?.limit);
    for (const { key } of gone) this.#once(key);
    for (const entry of gone) this.events.push({ key: entry.key, before: entry, after: undefined });
    const deleted = new Set(gone);
    this.now = this.now.filter((entry) => !deleted.has(entry));
    if (claim !== undefined) {
      const { id } = this.#leasesBefore.get(claim.lease);
      const running = range.start.replace(/waiting\/$/, 'running/');
      for (const { key, value } of gone) {
        const moved = running + key.slice(running.length);
        this.#set(moved, value, id);
        if (moved.replace(leasedJob, '$1$2/') === running) this.markJob(moved);
      }
    }
    return { kind: 'delete', deleted: gone.length, ...(operation.prev ? { prev: gone } : {}) };
  }

  /** A command changes a key once. */
  #once(key: BinaryKey): void {
    if (this.events.some((event) => event.key === key)) {
      throw new Stop({ kind: 'refused', code: 'ERR_DUPLICATE_KEY' });
    }
  }
}

/** The position of a key in key order, or its insertion point. */
function place(state: readonly RawEntry[], key: BinaryKey): number {
  let [from, to] = [0, state.length];
  while (from < to) {
    const middle = (from + to) >> 1;
    if (state[middle]!.key < key) from = middle + 1;
    else to = middle;
  }
  return from;
}

function find(state: readonly RawEntry[], key: BinaryKey): RawEntry | undefined {
  const entry = state[place(state, key)];
  return entry?.key === key ? entry : undefined;
}

/** Compares unsigned bytes. A prefix sorts before the longer value. */
function bytesOrder(a: Uint8Array, b: Uint8Array): number {
  for (let at = 0; at < a.length && at < b.length; at++) if (a[at] !== b[at]) return a[at]! - b[at]!;
  return a.length - b.length;
}

function signHolds(sign: Comparison['sign'], order: number): boolean {
  if (order === 0) return sign === '==' || sign === '<=' || sign === '>=';
  return sign === '!=' || (order < 0 ? sign === '<' || sign === '<=' : sign === '>' || sign === '>=');
}
