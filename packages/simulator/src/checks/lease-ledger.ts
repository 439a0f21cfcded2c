import type { Lease, RawEvent } from '@coterie/kv';
import { parseJobKey } from '@coterie/kv/commands';
import type { ClientHost } from '../clients/client-host.js';
import type { SimMember } from '../sim-member.js';
import type { SimCounts } from '../sim-counts.js';
import { textOf } from './change-log.js';

/** What a client was promised about a lease. */
interface Guarantee {
  /** Log time up to which it must live. */
  untilMs: number;
  /** The applied index where the client got the response. A member that has applied it must have the lease. */
  index: number;
}

/** The intended effect of a lease client's put. */
export interface LeasedPut {
  /** The key's intended lease. 'own' is a new one, created by a TTL. */
  readonly lease: number | 'own' | 'keep';
  /** With 'own': the log time up to which the lease must live. */
  readonly untilMs: number;
}

/** A handle, and the process that holds it. */
interface Holding {
  readonly handle: Lease;
  readonly member: ClientHost;
  readonly index: number;
}

/** More entries than a member applies before it reports them. */
const turnEntries = 100;

/** The prefixes of the recipes' leased keys. */
const recipePrefixes = ['~recipes/', '~config-instances/'];
const isRecipeKey = (key: string): boolean => recipePrefixes.some((area) => key.startsWith(area));

/** Counted, so that a batch shows whether leases were tested. */
export const leaseCounts = [
  'lease granted',
  'lease renewed',
  'lease attached',
  'lease revoked',
  'lease held at an end',
  'key with a lease of its own',
  'lease expired with its keys',
  'lease revoked with its keys',
  'key gone with its lease',
  'key named like a job gone with its lease',
] as const;

/**
 * Checks the clients' view of leases against what members apply and watches deliver.
 *
 * A promise counts from the highest log time that any member had applied when the request was sent. The request's entry
 * comes later, so under any leader the deadline is at least that time plus the TTL. The stored deadlines are under
 * test, so they are never read here.
 */
export class LeaseLedger {
  readonly #report: (problem: string) => void;
  readonly #counts: SimCounts;
  readonly #guarantees = new Map<number, Guarantee>();
  /** The leases that must exist in every applied state. */
  readonly #due = new Set<number>();
  readonly #revoking = new Set<number>();
  readonly #puts = new Map<string, LeasedPut>();
  readonly #deletes = new Map<string, number>();
  readonly #holdings = new Set<Holding>();
  /** By key, according to the watches. */
  readonly #leaseOf = new Map<string, number>();
  readonly #keysOf = new Map<number, Set<string>>();
  readonly #ended = new Set<number>();
  /** By revision: an upper bound on its log time. */
  readonly #times: number[] = [];
  /** Whether the members' clocks run at about the same rate, which handles require. */
  readonly #clocksAgree: boolean;
  #index = 0;
  #logTimeMs = 0;

  constructor(report: (problem: string) => void, counts: SimCounts, clocksAgree: boolean) {
    this.#report = report;
    this.#counts = counts;
    this.#clocksAgree = clocksAgree;
    counts.declare(leaseCounts);
  }

  /** The highest log time of any state so far, in ms. */
  get logTimeMs(): number {
    return this.#logTimeMs;
  }

  /** The number of keys with a lease, according to the watches. */
  get leasedKeys(): number {
    return this.#leaseOf.size;
  }

  /** All leases that clients have seen, including ended ones. */
  get known(): readonly number[] {
    return [...this.#guarantees.keys()];
  }

  // --------------------------------------------------------------------------------------------------- what clients do

  /** Records the response to a request sent at log time `sentMs`: the lease lives for at least `ttlMs` from then. */
  promised(id: number, member: ClientHost, sentMs: number, ttlMs: number): void {
    this.#owe(id, sentMs + ttlMs, this.#indexOf(member));
  }

  /** Whether a lease must still exist, so that an entry up to now cannot have reported it as gone. */
  owed(id: number): boolean {
    return !this.#revoking.has(id) && (this.#guarantees.get(id)?.untilMs ?? 0) > this.#logTimeMs;
  }

  /** Records a handle that its process may rely on from now on. */
  holds(handle: Lease, member: ClientHost): void {
    if (this.#clocksAgree) this.#holdings.add({ handle, member, index: this.#indexOf(member) });
  }

  /** A client is about to revoke the lease, so it may end at any time. */
  revoking(id: number): void {
    this.#revoking.add(id);
  }

  /** A put of this unique value is about to be sent. */
  putting(value: string, put: LeasedPut): void {
    this.#puts.set(value, put);
  }

  /** A delete of a key is about to be sent. */
  deleting(key: string): void {
    this.#deletes.set(key, (this.#deletes.get(key) ?? 0) + 1);
  }

  // ------------------------------------------------------------------------------------------------- what members show

  applied(member: SimMember): void {
    const machine = member.engine.replica?.machine;
    const hash = machine?.stateHash();
    if (machine === undefined || hash === undefined || hash.index < this.#index) return;
    this.#index = hash.index;
    this.#logTimeMs = machine.logTimeMs();
    while (this.#times.length <= hash.revision) this.#times.push(this.#logTimeMs);
    for (const id of this.#due) {
      const { untilMs, index } = this.#guarantees.get(id)!;
      if (untilMs <= this.#logTimeMs || this.#revoking.has(id)) this.#due.delete(id);
      else if (index <= hash.index && machine.lease(id) === undefined)
        this.#report(`lease: ${member.name} has ended ${id} by ${this.#logTimeMs}, which was to live until ${untilMs}`);
    }
    for (const holding of this.#holdings) {
      const { handle, index } = holding;
      if (holding.member.dead || handle.signal.aborted) this.#holdings.delete(holding);
      else if (index <= hash.index && machine.lease(handle.id) === undefined) this.#checkHandle(holding);
    }
  }

  /** Called once for each revision, in order. */
  shown(revision: number, events: readonly RawEvent[]): void {
    this.#checkEnd(revision, events);
    for (const event of events) {
      const key = event.type === 'put' ? event.entry.key : event.key;
      const before = this.#leaseOf.get(key);
      if (before !== undefined) this.#keysOf.get(before)?.delete(key);
      this.#leaseOf.delete(key);
      if (event.type === 'put') this.#checkPut(revision, event);
      else if (event.reason === 'deleted') this.#checkDelete(revision, key, before);
    }
  }

  /**
   * A rebuilding member has no index, so its promise is not checked in any state. A remote client may have been
   * answered by a member that has since died, slightly ahead of all remaining ones.
   */
  #indexOf({ applied }: ClientHost): number {
    return applied === undefined ? this.#index + turnEntries : applied.index;
  }

  #owe(id: number, untilMs: number, index: number): void {
    const known = this.#guarantees.get(id);
    if (known === undefined) this.#guarantees.set(id, { untilMs, index });
    else {
      known.untilMs = Math.max(known.untilMs, untilMs);
      known.index = Math.max(known.index, index);
    }
    this.#due.add(id);
  }

  /** The lease is gone, so the handle must already have reported that, unless its process is paused. */
  #checkHandle(holding: Holding): void {
    const { handle, member } = holding;
    if (member.process.paused) return;
    this.#counts.add('lease held at an end');
    // A lease may be revoked without its holder's knowledge.
    if (handle.held && !this.#revoking.has(handle.id))
      this.#report(`lease: a handle at ${member.name} still holds ${handle.id}, which is gone`);
    this.#holdings.delete(holding);
  }

  #checkPut(revision: number, { entry }: RawEvent & { readonly type: 'put' }): void {
    const { key, lease, value } = entry;
    if (lease !== 0) {
      if (this.#ended.has(lease)) this.#report(`lease: ${key} at ${revision} is tied to ${lease}, which has ended`);
      this.#leaseOf.set(key, lease);
      const keys = this.#keysOf.get(lease);
      if (keys === undefined) this.#keysOf.set(lease, new Set([key]));
      else keys.add(key);
    }
    const put = this.#puts.get(textOf(value));
    if (put === undefined || put.lease === 'keep') return;
    if (put.lease === 'own') {
      this.#counts.add('key with a lease of its own');
      if (lease === 0) this.#report(`lease: ${key} at ${revision} has none of its own`);
      // The next put replaces it, so it need not exist in every state.
      else this.#guarantees.set(lease, { untilMs: put.untilMs, index: 0 });
    } else if (lease !== put.lease) {
      this.#report(`lease: ${key} at ${revision} was put with ${put.lease} and has ${lease}`);
    }
  }

  #checkDelete(revision: number, key: string, lease: number | undefined): void {
    // The recipes' own ledger checks deletes of their keys.
    if (lease === undefined || isRecipeKey(key)) return;
    const left = this.#deletes.get(key) ?? 0;
    if (left === 0) this.#report(`lease: ${key} of ${lease} at ${revision} passes for deleted, and nobody deleted it`);
    this.#deletes.set(key, left - 1);
  }

  /** A lease's keys are deleted in one revision, with the reason for which the lease ended. */
  #checkEnd(revision: number, events: readonly RawEvent[]): void {
    const gone = events.flatMap((event) => (event.type === 'delete' && event.reason !== 'deleted' ? [event] : []));
    const [first] = gone;
    if (first === undefined) return;
    const { reason } = first;
    const id = this.#leaseOf.get(first.key);
    const wrong = (what: string): void => this.#report(`lease: revision ${revision} (${reason}, of ${id}) ${what}`);
    if (id === undefined) {
      wrong(`takes ${first.key}, which has no lease`);
      return;
    }
    const keys = this.#keysOf.get(id)?.size ?? 0;
    if (gone.some((event) => event.reason !== reason || this.#leaseOf.get(event.key) !== id))
      wrong('ends more than one lease');
    // The queue's own ledger checks which jobs return.
    const returned = events.filter(
      (event) => event.type === 'put' && parseJobKey(event.entry.key)?.state === 'waiting',
    );
    if (gone.some(({ key }) => !isRecipeKey(key) && parseJobKey(key) !== undefined)) {
      this.#counts.add('key named like a job gone with its lease');
      if (returned.length > 0) wrong('returns a key that is not a job');
    }
    if (gone.length + returned.length !== events.length || gone.length !== keys)
      wrong(`takes ${gone.length} of its ${keys} keys`);
    if (reason === 'revoked' && !this.#revoking.has(id)) wrong('was asked for by nobody');
    const { untilMs } = this.#guarantees.get(id) ?? { untilMs: 0 };
    const byMs = this.#times[revision] ?? Infinity;
    if (reason === 'expired' && byMs < untilMs) wrong(`comes by ${byMs}, it was to live until ${untilMs}`);
    this.#ended.add(id);
    this.#counts.add(`lease ${reason} with its keys`);
    this.#counts.add('key gone with its lease', gone.length);
  }
}
