import {
  featureLevels,
  jobKey,
  jobOrder,
  newestFeatureLevel,
  prefixRange,
  type JobState,
  type KeyRange,
} from '@coterie/kv/commands';
import { SeededRandom } from '@coterie/raft/testing';
import { smallLimits as limits } from './small-limits.js';

/**
 * A request as JSON. It refers to the state instead of naming generated keys and ids, so it stays meaningful when
 * shrinking removes earlier commands. `resolve.ts` replaces:
 *
 * - `{ $lease: n }`, `{ $handle: n }`: the id, or the id and generation, of the nth lease
 * - `{ $keyOf: n, nth }`: a key of the nth lease
 * - `{ $job: n, state?, id?, queue? }`: the nth leased key with a job's name, with some parts replaced
 * - `{ $only: key }`: the range of one key; `{ $cursor: prefix }`: what a quota has not counted yet
 * - `{ $bytes: n }`: a value of this size; `{ $revision: n }`: the current revision plus n
 */
export type Template = Readonly<Record<string, unknown>>;

/** `session` selects an open session. `ahead` makes a duplicate or a gap, and `unacked` keeps so many outcomes. */
export type PlannedCommand = { readonly session: number; readonly ahead?: number; readonly unacked?: number } & (
  | { readonly kind: 'write' | 'truncated'; readonly request: Template }
  | { readonly kind: 'expireLeases'; readonly leases: readonly Template[] }
  | { readonly kind: 'openSession'; readonly nonce: string }
  | { readonly kind: 'raiseRevision'; readonly by: number }
  | { readonly kind: 'skip' | 'touch' | 'endSession' | 'closeSession' | 'garbage' }
);

export interface PlannedEntry {
  readonly waitMs: number;
  readonly commands: readonly PlannedCommand[];
}

/** One log, from an empty store. */
export interface Plan {
  readonly seed: number;
  readonly level: number;
  /** Whether a replica on the real store follows too. It is many times slower than the others. */
  readonly onDisk: boolean;
  readonly entries: readonly PlannedEntry[];
}

const states: readonly JobState[] = ['waiting', 'delayed', 'running'];
/** The last two are within the folders of the first. */
const queues = ['q/', 'q/', 'q/', 'q/', 'r/', 'q/waiting/n/', 'q/running/n/'];
const plainKeys = Array.from('abcdefgh', (letter) => `k/${letter}`);
const oddKeys = ['k/', 'k/a\0', '\0', '\xff', '\xff\xff', 'q/waiting/x', 'k/'.padEnd(limits.keyBytes, 'z')];
const prefixes = ['', 'k/', 'k/', 'k/a', 'q/', 'q/waiting/', 'q/waiting/', 'q/delayed/', 'q/running/', '\xff'];

const entriesOf = (entries: Template[][]): PlannedEntry[] =>
  entries.map((requests) => ({
    waitMs: 0,
    commands: requests.map((request) => ({ kind: 'write', session: 0, request })),
  }));

type Choices<T> = Record<string, readonly [weight: number, draw: () => T]>;

/**
 * Each plan switches some kinds of choice off and favors others (swarm testing, Groce et al. 2012). With fixed
 * weights, deletes would keep leases from filling up, and the limits on bytes would hide those on counts.
 */
class Planner {
  readonly #random: SeededRandom;
  readonly #factors = new Map<string, number>();
  #level: number;

  constructor(readonly seed: number) {
    this.#random = new SeededRandom(seed);
    const any = 1 + this.#below(newestFeatureLevel);
    const recent = this.#pick([featureLevels.jobRecords, featureLevels.leasePages, newestFeatureLevel]);
    this.#level = this.#pick([any, featureLevels.counters, recent]);
  }

  plan(): Plan {
    const level = this.#level;
    const upgradeAt = 10 + this.#below(70);
    const entries = this.#list(20, 60, (at): PlannedEntry => {
      const upgrade = at === upgradeAt ? [{ kind: 'write', session: 0, request: this.#raise(Infinity) } as const] : [];
      return { waitMs: this.#pick([0, 0, 0, 10, 60, 300, 600]), commands: [...upgrade, ...this.#entry()] };
    });
    if (this.#oneIn(2)) entries.splice(this.#below(entries.length), 0, ...this.#endHeadOfRange());
    if (this.#oneIn(4)) entries.push(...this.#deleteThenRead());
    entries.splice(this.#below(entries.length), 0, ...this.#counterLife());
    return { seed: this.seed, level, onDisk: this.seed % 16 === 0, entries };
  }

  /** An empty lease takes the first stored keys of a range and ends, so a read needs all of its prefetched surplus. */
  #endHeadOfRange(): PlannedEntry[] {
    const [prefix, id] = [this.#pick(['h/', 'h/waiting/']), 3];
    const put = (at: number) => ({ kind: 'put', key: `${prefix}${at}`, value: { $bytes: 1 }, prev: false });
    const attach = txn(this.#list(1, limits.leaseDeletesPerEntry, (at) => ({ ...put(at), lease: id })));
    const read = txn([{ ...this.#read(), range: prefixRange(prefix), limit: 1 }]);
    return entriesOf([
      [{ kind: 'grantLease', id, ttlMs: this.#ttl() }, txn(this.#list(4, 4, put))],
      [attach, { kind: 'revokeLease', id, generation: 0 }, read],
    ]);
  }

  /** An entry deletes about `deletesPerEntry` stored keys before it reads their range. Random ones rarely do. */
  #deleteThenRead(): PlannedEntry[] {
    const keys = this.#list(limits.deletesPerEntry, limits.deletesPerEntry + 2, (at) => `d/${at}`);
    const puts = [...keys, 'd/z'].map((key) => ({ kind: 'put', key, value: { $bytes: 1 }, prev: false }));
    const read = { ...this.#read(), range: prefixRange('d/'), limit: 1 };
    return entriesOf([[txn(puts)], [txn(keys.map((key) => remove(key))), txn([read])]]);
  }

  /** Hits and refunds of one counter. Random adds rarely meet on a key that holds a number. */
  #counterLife(): PlannedEntry[] {
    const add = (more: Template) => ({ kind: 'add', key: 'c', delta: this.#pick([-1, 0, 1]), ...more });
    const hit = () => add({ ttlMs: this.#ttl(), ...(this.#oneIn(2) && { restartTtl: true }) });
    // A build that cannot decode a transaction does not count its ranges toward the limits of the entry.
    const readAll = () => ({ ...this.#read(), range: prefixRange(''), limit: 0 });
    const scans = () => [txn([hit(), readAll(), readAll()]), txn([readAll()])];
    const steps = this.#list(2, 4, () => (this.#oneIn(4) ? scans() : [hit()]));
    return entriesOf([[add({})], ...steps]).map((entry) => ({ ...entry, waitMs: this.#pick([0, 0, 600]) }));
  }

  #entry(): PlannedCommand[] {
    const session = this.#below(3);
    const write = (request: Template): PlannedCommand => ({ kind: 'write', session, request });
    const some = (least: number, most: number) => this.#list(least, most, () => this.#command());
    return this.#choose({
      short: [60, () => some(1, 3)],
      long: [20, () => some(4, 10)],
      // The prefetch stops comparing ranges beyond 64 deletes.
      manyDeletes: [1, () => [...this.#list(7, 8, () => write(this.#manyDeletes())), ...some(1, 3)]],
      fullQueue: [
        this.#level < 7 ? 0 : 8,
        () => {
          const prefix = this.#pick(['q/waiting/', 'q/waiting/', 'q/delayed/']);
          const calls = this.#list(1, 3, () => this.#queueCall());
          return [{ kind: 'setQuota', prefix, bytes: 0 }, ...calls, { kind: 'removeQuota', prefix }].map(write);
        },
      ],
      fillAndSwap: [
        6,
        () => {
          const [lease, ttl] = [{ lease: this.#lease() }, { ttlMs: this.#ttl() }];
          const more = this.#pick([lease, lease, ttl]);
          const put = (at: number) => ({ ...this.#put(more), key: plainKeys[at] });
          return [...this.#list(4, 5, put), txn([put(6), remove(plainKeys[0])])].map(write);
        },
      ],
      // The lease deletes keys that it did not have when the entry was prefetched.
      attachEndRead: [
        8,
        () => {
          const lease = this.#lease();
          const attach = () => (this.#oneIn(3) ? this.#claim(lease) : this.#put({ lease }));
          const end = { kind: 'revokeLease', id: lease, generation: 0 };
          const read = this.#oneIn(2) ? this.#claim() : { ...this.#read(), limit: 1 };
          return [txn(this.#list(0, 2, attach)), end, txn([read])].map(write);
        },
      ],
    });
  }

  #command(): PlannedCommand {
    const place = {
      session: this.#below(3),
      ...(this.#oneIn(25) && { ahead: this.#pick([-2, -1, 1]) }),
      ...this.#choose({ acked: [1, () => ({})], unacked: [1, () => ({ unacked: 9 })] }),
    };
    const bare = ['skip', 'touch', 'endSession', 'endSession', 'closeSession', 'garbage'] as const;
    const nonce = () => String(this.#below(5)).repeat(8) + String(this.#below(2)).repeat(8);
    return this.#choose<PlannedCommand>({
      write: [200, () => ({ ...place, kind: 'write', request: this.#request() })],
      expire: [12, () => ({ ...place, kind: 'expireLeases', leases: this.#handles(limits.expiriesPerEntry) })],
      open: [6, () => ({ ...place, kind: 'openSession', nonce: nonce() })],
      bare: [5, () => ({ ...place, kind: this.#pick(bare) })],
      truncated: [1, () => ({ ...place, kind: 'truncated', request: this.#request() })],
      jump: [0.5, () => ({ ...place, kind: 'raiseRevision', by: this.#pick([1, 1_000, 2 ** 52]) })],
    });
  }

  #request(): Template {
    const condition = () => this.#oneIn(6) && { ifRevision: this.#pick([0, { $revision: 0 }]) };
    const within = () => this.#oneIn(4) && { within: this.#list(0, limits.leaseRanges + 1, () => this.#range()) };
    const [prefix, largest] = [this.#pick(prefixes), { $bytes: limits.valueBytes }];
    return this.#choose<Template>({
      txn: [30, () => this.#txn(1)],
      put: [15, () => ({ ...this.#put(), ...condition() })],
      delete: [4, () => ({ ...this.#delete(), ...condition() })],
      add: [3, () => this.#add()],
      swap: [10, () => this.#swap()],
      queue: [this.#level < 7 ? 1 : 25, () => this.#queueCall()],
      bulk: [1, () => txn(this.#list(3, 7, (at) => ({ ...this.#put(), key: plainKeys[at], value: largest })))],
      readOwn: [5, () => this.#readOwnPuts()],
      grant: [8, () => ({ kind: 'grantLease', id: this.#pick([0, 0, 1, 2, 2 ** 32 + 3]), ttlMs: this.#ttl() })],
      revoke: [4, () => ({ kind: 'revokeLease', id: this.#lease(), generation: Number(this.#oneIn(9)), ...within() })],
      renew: [2, () => ({ kind: 'renewLeases', leases: this.#handles(limits.renewalsPerCommand) })],
      attach: [1, () => ({ kind: 'attachLease', id: this.#lease(), renew: this.#oneIn(2) })],
      compact: [1, () => ({ kind: 'compact', revision: { $revision: 1 - this.#below(4) } })],
      setQuota: [2, () => ({ kind: 'setQuota', prefix, bytes: this.#pick([0, 150, 300, 600]) * (prefix ? 1 : 9) })],
      countQuota: [3, () => ({ kind: 'countQuota', prefix, range: { $cursor: prefix } })],
      removeQuota: [1, () => ({ kind: 'removeQuota', prefix })],
      raise: [0.7, () => this.#raise(this.#below(3))],
    });
  }

  #raise(by: number): Template {
    this.#level = Math.min(newestFeatureLevel, this.#level + by);
    return { kind: 'raiseLevel', level: this.#level, members: this.#list(0, limits.levelMembers + 1, () => 1) };
  }

  #txn(depth: number): Template {
    const most = this.#oneIn(8) && depth === 1 ? limits.txnOps + 1 : 3;
    const operations = (count: number) => this.#list(0, count, () => this.#operation(depth));
    const compare = this.#oneIn(2) ? [] : this.#list(1, 3, () => this.#comparison());
    return { kind: 'txn', compare, success: operations(most), failure: operations(compare.length > 0 ? 2 : 0) };
  }

  #operation(depth: number): Template {
    const [jobs, nests] = [this.#level < 7 ? 0.1 : 3, depth > limits.txnDepth ? 0 : 3];
    return this.#choose<Template>({
      putOp: [10, () => this.#put()],
      deleteOp: [4, () => this.#delete()],
      getOp: [2, () => ({ kind: 'get', key: this.#key() })],
      rangeOp: [4, () => this.#read()],
      addOp: [1, () => this.#add()],
      enqueueOp: [jobs, () => this.#enqueue()],
      claimOp: [jobs, () => this.#claim()],
      nested: [nests, () => this.#txn(depth + 1)],
    });
  }

  /** Adds and removes in any order, so that a count passes its limit and returns within one transaction. */
  #swap(): Template {
    const lease = this.#below(3);
    const [more, first] = [this.#oneIn(3) ? { ttlMs: this.#ttl() } : { lease: { $lease: lease } }, this.#below(4)];
    return txn(
      this.#list(2, 5, (nth) => {
        const key = { $keyOf: lease, nth: first + nth };
        return this.#pick([this.#put(more), this.#put(more), remove(key), { ...this.#put({}), key }]);
      }),
    );
  }

  /** What producers and workers send, those of 0.4.0 included, and near misses of it. */
  #queueCall(): Template {
    const job = { $job: this.#below(4) };
    const move = (parts: object, more: object): Template[] => {
      const both = [remove(job), { ...this.#put(more), key: { ...job, ...parts } }];
      return this.#oneIn(4) ? both.reverse() : both;
    };
    const [delay, retry] = [{ ttlMs: this.#ttl() }, this.#oneIn(2) && { enqueue: true }];
    const copy = (losses: number): Template => ({ ...this.#put({}), key: { ...job, state: 'waiting', losses } });
    const operations = this.#choose<Template[]>({
      enqueue: [6, () => this.#list(1, 3, () => this.#enqueue())],
      claim: [6, () => [this.#claim()]],
      strike: [2, () => [{ ...this.#put({ lease: 'keep' }), key: job }]],
      rewrite: [1, () => [{ ...this.#put(), key: job }]],
      delay: [3, () => move({ state: 'delayed' }, { ...delay, ...retry })],
      release: [3, () => move({ state: 'waiting' }, { ...retry })],
      otherJob: [1, () => move({ state: 'delayed', ...this.#pick([{ id: 'z' }, { queue: 'p/' }]) }, delay)],
      copy: [4, () => [this.#pick([remove(job), { ...this.#put(delay), key: job }]), copy(7), copy(8)]],
      complete: [1, () => [remove(job)]],
    });
    return this.#pick([txn(operations), txn([txn(operations)]), { ...txn(operations), failure: operations }]);
  }

  #readOwnPuts(): Template {
    // Keys that exist already count for `scanBytes`, which then refuses the transaction first.
    const prefix = this.#pick(['k/', `n${this.#below(9)}/`]);
    const puts = this.#list(2, 5, (at) => ({ ...this.#put({}), key: prefix + 'abcde'[at]! }));
    return txn([
      ...puts,
      ...this.#list(2, 5, () => ({ ...this.#read(), range: prefixRange(prefix), countOnly: true })),
    ]);
  }

  #manyDeletes(): Template {
    const remove = (at: number): Template =>
      this.#choose<Template>({
        absentKey: [9, () => ({ kind: 'delete', range: { $only: `x${at}` }, prev: false })],
        absentRange: [9, () => ({ kind: 'delete', range: prefixRange(`x${at}`), prev: false })],
        anyDelete: [0.5, () => this.#delete()],
      });
    return txn(this.#list(limits.txnOps, limits.txnOps, remove));
  }

  #put(lease: object = this.#leaseOption()): Template {
    return { kind: 'put', key: this.#key(), value: this.#value(), prev: this.#oneIn(4), ...lease };
  }

  #leaseOption(): object {
    return this.#choose<object>({
      none: [4, () => ({})],
      lease: [4, () => ({ lease: this.#lease() })],
      keep: [1, () => ({ lease: 'keep' })],
      ttl: [2, () => ({ ttlMs: this.#ttl() })],
    });
  }

  #enqueue(): Template {
    const [state, lease] = this.#choose<[JobState, object]>({
      now: [6, () => ['waiting', {}]],
      later: [3, () => ['delayed', { ttlMs: this.#ttl() }]],
      anyState: [1, () => [this.#pick(states), this.#leaseOption()]],
    });
    return { ...this.#put(lease), key: this.#jobName(state), enqueue: true };
  }

  #claim(lease = this.#lease()): Template {
    const limit = this.#oneIn(2) ? 1 : this.#upTo(limits.claimedJobs);
    const range = prefixRange(`${this.#pick(queues)}waiting/`);
    return { kind: 'delete', range, prev: this.#oneIn(2), claim: { limit, lease } };
  }

  #delete(): Template {
    return { kind: 'delete', range: this.#oneIn(3) ? this.#range() : { $only: this.#key() }, prev: this.#oneIn(3) };
  }

  #read(): Template {
    const flags = { reverse: this.#oneIn(6), keysOnly: this.#oneIn(3), countOnly: this.#oneIn(6) };
    return { kind: 'range', range: this.#range(), limit: this.#pick([0, 1, 1, 2, 9]), ...flags };
  }

  #add(): Template {
    const ttl = { ttlMs: this.#ttl() };
    const more = this.#pick([{}, {}, { min: 0 }, { max: 2 }, ttl, { ...ttl, restartTtl: true }]);
    return { kind: 'add', key: this.#key(), delta: this.#pick([1, -1, 0, 99, Number.MAX_SAFE_INTEGER]), ...more };
  }

  #comparison(): Template {
    const target = this.#pick(['value', 'version', 'modRevision', 'createRevision', 'lease']);
    const range = this.#oneIn(2) ? this.#range() : { $only: this.#key() };
    const sign = this.#pick(['==', '!=', '!=', '<', '<=', '>', '>=', '>=']);
    return { target, range, sign, operand: target === 'value' ? this.#value() : this.#below(2) };
  }

  #key(): unknown {
    return this.#choose<unknown>({
      plain: [20, () => this.#pick(plainKeys)],
      odd: [2, () => this.#pick(oddKeys)],
      jobLike: [5, () => this.#jobName(this.#pick(states))],
      leased: [2, () => ({ $keyOf: this.#below(4), nth: this.#below(4) })],
      tooLong: [0.1, () => 'k'.repeat(limits.keyBytes + 1)],
    });
  }

  #jobName(state: JobState): string {
    const parts = { order: jobOrder(0), id: this.#pick(['x', 'y']), losses: this.#pick([0, 0, 0, 9]) };
    return jobKey({ queue: this.#pick(queues), state, ...parts });
  }

  #range(): KeyRange {
    if (!this.#oneIn(4)) return prefixRange(this.#pick(prefixes));
    return { start: this.#pick(plainKeys), ...(!this.#oneIn(4) && { end: this.#pick(plainKeys) }) };
  }

  #value(): Template {
    const $bytes = this.#choose({
      tiny: [10, () => this.#below(3)],
      medium: [2, () => this.#below(limits.valueBytes)],
      largest: [2, () => limits.valueBytes + Number(this.#oneIn(20))],
    });
    return { $bytes };
  }

  #ttl(): number {
    const { leaseTtlMsMin: min, leaseTtlMsMax: max } = limits;
    return this.#pick(this.#oneIn(50) ? [min - 1, max + 1] : [min, min, 500, max]);
  }

  #lease(): unknown {
    return this.#oneIn(30) ? 2 ** 32 + this.#below(9) : { $lease: this.#below(this.#oneIn(2) ? 2 : 7) };
  }

  #handles(limit: number): Template[] {
    return Array.from({ length: this.#upTo(limit) }, () => ({ $handle: this.#below(7), stale: this.#oneIn(12) }));
  }

  /** The first choice is never switched off. */
  #choose<T>(choices: Choices<T>): T {
    let [total, chosen] = [0, ''];
    for (const name in choices) {
      if (!this.#factors.has(name)) this.#factors.set(name, this.#pick([total === 0 ? 0.3 : 0, 1, 1, 1, 4]));
      const weight = choices[name]![0] * this.#factors.get(name)!;
      total += weight;
      if ((this.#below(1_000_000) / 1_000_000) * total < weight) chosen = name;
    }
    return choices[chosen]![1]();
  }

  /** From 1 to the limit, and rarely one more. */
  #upTo(limit: number): number {
    return 1 + (this.#oneIn(30) ? limit : this.#below(limit));
  }

  #list<T>(least: number, most: number, draw: (at: number) => T): T[] {
    return Array.from({ length: least + this.#below(most - least + 1) }, (_, at) => draw(at));
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#below(items.length)]!;
  }

  #oneIn(n: number): boolean {
    return this.#below(n) === 0;
  }

  #below(n: number): number {
    return this.#random.nextInt(n);
  }
}

const txn = (success: readonly Template[]): Template => ({ kind: 'txn', compare: [], success, failure: [] });
const remove = (key: unknown): Template => ({ kind: 'delete', range: { $only: key }, prev: false });

export const drawPlan = (seed: number): Plan => new Planner(seed).plan();
