import type { CoterieError } from '@coterie/errors';
import type { Entry, Kv } from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import type { Background } from '../kernel/background.js';
import { isForbidden, withOutcome } from '../kernel/errors.js';
import { follow, type Change } from '../kernel/follow.js';
import { escaped } from '../kernel/names.js';
import { failureOf, onFailure, rejectLater } from '../kernel/peer-failure.js';
import { retry } from '../kernel/retry.js';
import { forCalls, type RecipeClock } from '../kernel/system-clock.js';
import { sleep } from '../kernel/waiting.js';
import { instanceOf, type InstanceRecord, type Known } from './instance.js';
import { instancesOf } from './keys.js';
import type { Follower, Presence } from './presence.js';
import type { RegistryRecord } from './records.js';
import { panicMs } from './selection.js';

/** A caller that waits until the view has reached a revision. */
interface Awaited {
  readonly revision: number;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/** The most expired instances that are remembered for panic mode. */
const expiredMax = 10_000;
/** How long the first calls wait for an unresponsive cluster. */
const firstWaitMs = 1_000;

/** This process's view of one service's instances, with one watch of the local replica for all handles. */
export class ServiceView implements Follower {
  readonly name: string;
  readonly kv: Kv<string, RegistryRecord>;
  readonly #presence: Presence;
  readonly #clock: RecipeClock;
  readonly #over = new AbortController();
  readonly #listeners = new Set<() => void>();
  #known = new Map<string, Known>();
  /** The same instances in key order, built on demand. */
  #inOrder: readonly Known[] | undefined;
  readonly #expired = new Map<string, Known>();
  #revision = 0;
  #awaited: Awaited[] = [];
  #closed = false;
  #usable: Promise<void> | undefined;

  constructor(kv: Kv<string, RegistryRecord>, name: string, presence: Presence, background: Background) {
    this.kv = kv;
    this.name = name;
    this.#presence = presence;
    this.#clock = background.clock;
    presence.follow(name, this);
    void inRootContext(() => this.#follow(background));
  }

  /** In key order, which is the same in every process. */
  get known(): readonly Known[] {
    return (this.#inOrder ??= [...this.#known].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, known]) => known));
  }

  /** Undefined if the id is not registered. */
  incarnationOf(id: string): number | undefined {
    return this.#known.get(instancesOf(this.name) + escaped(id))?.incarnation;
  }

  /** The instances whose session expired, by key. */
  get expired(): ReadonlyMap<string, Known> {
    return this.#expired;
  }

  get closed(): boolean {
    return this.#closed;
  }

  /**
   * Resolves when the view has reached a revision, or has closed.
   * @throws CoterieError ERR_PERMISSION if this process may not read the instances; the error of a failed peer
   */
  reached(revision: number): Promise<void> {
    if (this.#revision >= revision || this.#closed) return Promise.resolve();
    const failure = failureOf(this.kv);
    if (failure !== undefined) return rejectLater(this.kv, failure);
    return new Promise((resolve, reject) => this.#awaited.push({ revision, resolve, reject }));
  }

  /** Resolves when the view has caught up with the start of tracking or with a reconnection, or has closed. */
  ready(): Promise<void> {
    return this.#presence.caughtUp(this);
  }

  /** Like `ready`, but waits only briefly for an unresponsive cluster before using the locally known instances. */
  usable(): Promise<void> {
    return (this.#usable ??= this.#use().catch((error: unknown) => {
      this.#usable = undefined;
      // Any other error is the peer's failure. The call that waits here has not tried an instance.
      throw isForbidden(error) ? error : withOutcome(error as CoterieError, 'not-applied');
    }));
  }

  async #use(): Promise<void> {
    const cancelSleep = new AbortController();
    // A process that may read instances can pick them even if it may not register as a reader.
    const ready = this.ready()
      .catch(() => undefined)
      .finally(() => cancelSleep.abort());
    await Promise.race([ready, sleep(firstWaitMs, forCalls(this.#clock), cancelSleep.signal)]);
    await this.reached(1);
  }

  /**
   * Calls back after each change.
   * @returns the function that removes the listener
   */
  listen(fn: () => void): () => void {
    this.#listeners.add(fn);
    return () => this.#listeners.delete(fn);
  }

  close(): void {
    this.#over.abort();
    this.#end();
  }

  #end(): void {
    this.#closed = true;
    this.#presence.unfollow(this.name, this);
    this.#advance(Infinity);
    this.#notify();
  }

  async #follow(background: Background): Promise<void> {
    const { signal } = this.#over;
    const refuse = (error: CoterieError): void => {
      for (const { reject } of this.#awaited.splice(0)) reject(error);
    };
    const unlisten = onFailure(this.kv, refuse);
    // The known instances stay until the state has been read again.
    const onError = (error: unknown): void => {
      if (isForbidden(error)) refuse(error);
    };
    const loop = { ...background, signal, what: `following the service '${this.name}'`, onError };
    // The reader key is watched too, so that the view reaches the revision of its registration.
    const ranges = [{ prefix: instancesOf(this.name) }, this.#presence.key];
    // Retried, because a malformed record throws.
    await retry(loop, async () => {
      for await (const change of follow(this.kv, () => ranges, loop)) this.#take(change);
    });
    unlisten();
    this.#end();
  }

  #take({ isWhole, revision, events }: Change<RegistryRecord>): void {
    const known = isWhole ? new Map<string, Known>() : this.#known;
    const now = this.#clock.now();
    for (const event of events) {
      const { key } = event.entry;
      if (key === this.#presence.key) continue;
      if (event.type === 'put') {
        known.set(key, this.#knownOf(event.entry as Entry<string, InstanceRecord>, this.#known.get(key), now));
        this.#expired.delete(key);
        continue;
      }
      const gone = known.get(key);
      known.delete(key);
      if (gone !== undefined && event.reason === 'expired') this.#remember(key, gone, now);
    }
    // A change of only the reader key does not concern listeners.
    const isNew = isWhole || events.some(({ entry }) => entry.key !== this.#presence.key);
    // Instances missing after a reload are not remembered as expired, because they may have left normally.
    this.#known = known;
    this.#inOrder = undefined;
    // Revisions start again in a cluster that was bootstrapped again.
    if (isWhole) this.#revision = revision;
    this.#advance(revision);
    if (isNew) this.#notify();
  }

  #knownOf(entry: Entry<string, InstanceRecord>, last: Known | undefined, now: number): Known {
    const { value, modRevision, lease } = entry;
    const instance = instanceOf(this.name, value);
    const passes = instance.status === 'passing' || instance.status === 'warning';
    // An instance that lost its session is still the same process, and has raised its epoch.
    const before = lease === last?.lease || value.epoch > 1 ? last : undefined;
    // Instances found at the first load have served other callers already, and need no slow start.
    const since = this.#revision === 0 ? -Infinity : (before?.passingSinceMs ?? Infinity);
    return {
      instance,
      hasPassed: passes || value.hasPassed === true,
      slowStartMs: value.slowStartMs ?? 0,
      passingSinceMs: passes ? Math.min(since, now) : Infinity,
      incarnation: before?.incarnation ?? modRevision,
      lease,
    };
  }

  #remember(key: string, known: Known, now: number): void {
    const { status } = known.instance;
    if (status === 'draining' || status === 'maintenance' || !known.hasPassed) return;
    // The map is in order of expiry.
    for (const [old, { expiredAtMs }] of this.#expired) {
      if (expiredAtMs! + panicMs > now) break;
      this.#expired.delete(old);
    }
    if (this.#expired.size < expiredMax) this.#expired.set(key, { ...known, expiredAtMs: now });
  }

  #advance(revision: number): void {
    this.#revision = Math.max(this.#revision, revision);
    const reached = this.#awaited.filter((each) => each.revision <= this.#revision);
    if (reached.length > 0) this.#awaited = this.#awaited.filter((each) => each.revision > this.#revision);
    for (const { resolve } of reached) resolve();
  }

  #notify(): void {
    for (const listener of [...this.#listeners]) listener();
  }
}
