import type { AnyKv, RawEvent } from '@coterie/kv';
import type { Held } from '@coterie/recipes';
import { changeOf } from '../checks/change-log.js';
import type { ClientHost } from '../clients/client-host.js';
import type { SimWorld } from '../sim-world.js';
import { QueueRecord, type EntryRecord } from './queue-record.js';
import type { QueueKind } from './queue-rules.js';
import type { RecipeProcess } from './recipe-process.js';

/** A holder's fenced writes go to this prefix, followed by the prefix of its queue. */
const guardedPrefix = 'guarded/';

const queueKey = /^~recipes\/(?:(mutex|rw|semaphore|election)\/[^/]*|(cron|singleton)\/[^/]*\/(?:run|lead))\//;

/** What a holder has: exclusive access, shared access, or a number of permits. */
export type Share = 'all' | 'read' | number;

/** A client's handle on a grant. */
export type Handle = Pick<Held<AnyKv>, 'token' | 'held' | 'kv'>;

/** A lock, permit or leadership that a client was granted. */
export interface Grant {
  readonly queue: string;
  readonly held: Handle;
  readonly token: number;
  readonly share: Share;
  readonly member: ClientHost;
}

/** A grant to check against the store, once the ledger has caught up with its process. */
interface Claim {
  readonly queue: string;
  readonly token: number;
  readonly member: string;
  /** Infinity for a remote client, whose revision is unknown. */
  readonly revision: number;
  /** The claim is checked once the ledger has reached this revision. */
  readonly dueAt: number;
}

/**
 * Checks all queue-based recipes. It derives the holders independently from the committed history, and compares them
 * with what clients were granted, and when.
 */
export class QueueLedger {
  readonly #world: SimWorld;
  readonly #queues = new Map<string, QueueRecord>();
  readonly #grants = new Map<string, Set<Grant>>();
  /** Each queue's newest grant, and its newest exclusive one. */
  readonly #newest = new Map<string, { any: Grant; alone?: Grant }>();
  /** Leaders whose work is running, by token. */
  readonly #working = new Map<number, ClientHost>();
  /** By guarded key. */
  readonly #written = new Map<string, number>();
  /** Tokens that are being force-released or transferred. Their holders find out later. */
  readonly #forceReleased = new Set<number>();
  /** Tokens whose keys an operator deletes. */
  readonly #doomed = new Set<number>();
  #claims: Claim[] = [];
  #revision = 0;

  /** Permits in concurrent use that have yet to be checked against the limits. */
  #uses: { readonly queue: string; readonly sum: number; readonly since: number; readonly revision: number }[] = [];

  constructor(world: SimWorld) {
    this.#world = world;
    world.events.on('revision', (revision, events) => this.#shown(revision, events));
  }

  /** The key that a holder writes. */
  static guardedBy(queue: string): string {
    return guardedPrefix + queue;
  }

  queue(prefix: string): QueueRecord | undefined {
    return this.#queues.get(prefix);
  }

  /** The existing entries of all queues. */
  get left(): readonly { readonly queue: string; readonly entry: EntryRecord }[] {
    return [...this.#queues.values()].flatMap(({ prefix: queue, entries }) =>
      [...entries.values()].map((entry) => ({ queue, entry })),
    );
  }

  // --------------------------------------------------------------------------------------------- what clients are told

  /** Records that a call has returned a grant. */
  granted(queue: string, held: Handle, app: RecipeProcess, share: Share = 'all'): Grant {
    const { member, revision } = app;
    const grant: Grant = { queue, held, token: held.token, share, member };
    this.#world.note(`${member.name} holds ${queue} ${held.token}`);
    // A remote client may receive a grant before the ledger does, but not before its member has applied it.
    const applied = this.#world.alive.map((each) => each.applied?.revision ?? 0).filter(Number.isFinite);
    const dueAt = revision === Infinity ? Math.max(held.token, ...applied) : revision;
    this.#claims.push({ queue, token: held.token, member: member.name, revision, dueAt });
    this.#settleClaims();
    const grants = this.#grants.get(queue) ?? new Set();
    this.#grants.set(queue, grants);
    for (const other of grants) if (other.member.dead || !other.held.held) grants.delete(other);
    for (const other of grants) if (!other.member.process.paused) this.#compare(other, grant);
    grants.add(grant);
    this.resumed(grant);
    const newest = this.#newest.get(queue) ?? { any: grant };
    this.#newest.set(queue, newest);
    if (grant.token > newest.any.token) newest.any = grant;
    if (share !== 'read' && grant.token > (newest.alone?.token ?? 0)) newest.alone = grant;
    return grant;
  }

  /** Call it when a holder continues, possibly after a long pause. It must know immediately if it lost the grant. */
  resumed(grant: Grant): void {
    const newest = this.#newest.get(grant.queue);
    for (const other of [newest?.any, newest?.alone]) if (other !== undefined) this.#compare(grant, other);
    if (typeof grant.share === 'number') this.#countPermits(grant);
  }

  /** Replaces a grant's handle, and keeps its token. */
  changed(grant: Grant, held: Handle, share: Share): Grant {
    const next = { ...grant, held, share };
    this.#grants.get(grant.queue)?.delete(grant);
    this.#grants.get(grant.queue)?.add(next);
    return next;
  }

  /** Records the start of work that only a leader may do. @returns a function that records its end */
  works({ token, member }: Grant): () => void {
    this.#working.set(token, member);
    return () => this.#working.delete(token);
  }

  /** Another client force-releases this token. */
  forceReleasing(token: number): void {
    this.#forceReleased.add(token);
  }

  /** An operator deletes this entry's key. */
  deleting(token: number): void {
    this.#forceReleased.add(token);
    this.#doomed.add(token);
  }

  /**
   * Holders measure time by their own clocks, which must run at about the same rate. A suspended machine is detected by
   * its wall clock, unless that is set back meanwhile.
   */
  get #clocksAgree(): boolean {
    const { parameters, counts } = this.#world;
    if (parameters.options.leaseReads) return true;
    const slept = counts.of('clock stood still') > 0 && counts.of('wall clock jumped') > 0;
    return counts.of('clock fast or slow') === 0 && !slept;
  }

  /** Of two grants that exclude each other, the older must no longer be held once the newer exists. */
  #compare(older: Grant, newer: Grant): void {
    if (older.token >= newer.token || typeof older.share === 'number') return;
    if (older.share === 'read' && newer.share === 'read') return;
    if (!this.#clocksAgree || this.#forceReleased.has(older.token) || !older.held.held) return;
    this.#world.report(
      `held: ${older.member.name} relies on ${older.queue} by ${older.token}, and ${newer.member.name} has it by ${newer.token}`,
    );
  }

  /** Queues a check against the limits of all revisions that the holder may have seen. */
  #countPermits({ queue, member }: Grant): void {
    if (!this.#clocksAgree) return;
    const using = [...(this.#grants.get(queue) ?? [])].filter(
      ({ member, held, token }) =>
        !member.dead && !member.process.paused && !this.#forceReleased.has(token) && held.held,
    );
    const sum = using.reduce((total, { share }) => total + (typeof share === 'number' ? share : 0), 0);
    const since = Math.min(...using.map(({ token }) => token));
    const { revision = Infinity } = member.applied ?? {};
    this.#uses.push({ queue, sum, since, revision: revision === Infinity ? this.#revision : revision });
    this.#settleUses();
  }

  #settleUses(): void {
    const due = this.#uses.filter(({ revision }) => revision <= this.#revision);
    if (due.length > 0) this.#uses = this.#uses.filter(({ revision }) => revision > this.#revision);
    for (const { queue, sum, since } of due) {
      const most = this.#queues.get(queue)?.highestLimit(since) ?? Infinity;
      if (sum > most)
        this.#world.report(`permits: ${sum} of ${queue} are in use, and there were never more than ${most}`);
    }
  }

  // ------------------------------------------------------------------------------------------------ what the store has

  #shown(revision: number, events: readonly RawEvent[]): void {
    this.#revision = revision;
    const changed = new Set<QueueRecord>();
    const deleted: { readonly entry: EntryRecord; readonly queue: QueueRecord }[] = [];
    const guarded: { readonly key: string; readonly value: string }[] = [];
    for (const event of events) {
      const key = event.type === 'put' ? event.entry.key : event.key;
      if (event.type === 'put' && key.startsWith(guardedPrefix))
        guarded.push({ key, value: changeOf(event, revision).value! });
      const found = queueKey.exec(key);
      if (found === null) continue;
      const queue = this.#queueAt(found[0], (found[1] ?? found[2]) as QueueKind);
      changed.add(queue);
      const gone = queue.take(changeOf(event, revision));
      if (gone !== undefined && event.type === 'delete' && event.reason === 'deleted' && !this.#doomed.has(gone.token))
        deleted.push({ entry: gone, queue });
    }
    for (const queue of changed) queue.settle(revision);
    this.#checkDeleted(revision, deleted);
    for (const { key, value } of guarded) this.#checkWrite(revision, key, value);
    this.#settleClaims();
    this.#settleUses();
  }

  #queueAt(prefix: string, kind: QueueKind): QueueRecord {
    const known = this.#queues.get(prefix);
    if (known !== undefined) return known;
    const queue = new QueueRecord(kind, prefix);
    this.#queues.set(prefix, queue);
    return queue;
  }

  /** One write may delete the entries of only one session, except that a leader may move candidates. */
  #checkDeleted(
    revision: number,
    deleted: readonly { readonly entry: EntryRecord; readonly queue: QueueRecord }[],
  ): void {
    for (const { entry, queue } of deleted) {
      const member = this.#working.get(entry.token);
      if (member !== undefined && !member.dead)
        this.#world.report(`work: ${member.name} gives ${queue.prefix} up at ${revision}, and its work goes on`);
    }
    const sessions = new Set(deleted.map(({ entry }) => entry.session));
    if (sessions.size < 2 || deleted.every(({ queue }) => queue.kind === 'election')) return;
    const ids = deleted.map(({ entry, queue }) => queue.prefix + entry.id);
    this.#world.report(`queue: revision ${revision} takes away entries of several sessions: ${ids.join(', ')}`);
  }

  /** A fenced write succeeds only while its writer holds the grant, and never after a later holder's write. */
  #checkWrite(revision: number, key: string, value: string): void {
    const token = Number(value.split(' ')[0]);
    const queue = key.slice(guardedPrefix.length);
    const last = this.#written.get(key) ?? 0;
    const record = this.#queues.get(queue);
    if (record?.holds(token) !== true)
      this.#world.report(`fence: ${key} is written at ${revision} by ${value}, who does not hold`);
    else if (token < last && record.kind !== 'semaphore' && record.entry(token)?.ticket.mode !== 'read')
      this.#world.report(`fence: ${key} is written at ${revision} by ${value}, after ${last}`);
    this.#written.set(key, Math.max(last, token));
  }

  /** Each grant must have been held at a revision that its process had seen. */
  #settleClaims(): void {
    const due = this.#claims.filter(({ dueAt }) => dueAt <= this.#revision);
    if (due.length === 0) return;
    this.#claims = this.#claims.filter((claim) => !due.includes(claim));
    for (const { queue, token, member, revision } of due) {
      const entry = this.#queues.get(queue)?.entry(token);
      const wrong = (what: string): void =>
        this.#world.report(`grant: ${member} was told that it holds ${queue} by ${token}, ${what}`);
      if (entry === undefined) wrong('which nobody has');
      else if (entry.ticket.member !== member) wrong(`which ${entry.ticket.member} has`);
      else if (entry.claimed === true) wrong('for the second time');
      else if (entry.heldFrom === undefined || entry.heldFrom > revision)
        wrong(`and it was not its turn by revision ${revision}`);
      if (entry !== undefined) entry.claimed = true;
    }
  }
}
