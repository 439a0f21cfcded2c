import type { CoterieError } from '@coterie/errors';
import { onceAborted, type Kv } from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import { isForbidden } from '../kernel/errors.js';
import { follow } from '../kernel/follow.js';
import { keyOf } from '../kernel/names.js';
import { assertNoFailure, failureOf, onFailure, rejectLater } from '../kernel/peer-failure.js';
import { again, retry } from '../kernel/retry.js';
import type { Session, SessionDependent } from '../kernel/session.js';
import type { Sessions } from '../kernel/sessions.js';
import { unref } from '../kernel/system-clock.js';
import { systemRandom } from '../kernel/system-random.js';
import { TaskScope } from '../kernel/task-scope.js';
import { placeIn } from '../kernel/unfenced.js';
import { leavingArea } from './keys.js';
import type { Leaving, RegistryRecord } from './records.js';

/** A view of the instances of one service. */
export interface Follower {
  /** Resolves when it has applied a revision that changed the service or wrote this process's reader key. */
  reached(revision: number): Promise<void>;
  /** Whether it or its store has closed. */
  readonly closed: boolean;
}

/** A session under which this process is registered as a reader. */
interface Present {
  readonly session: Session;
  /** The views of this namespace have reached this revision, or soon will. */
  seen: number;
}

/** A lease counts as held for this share of its TTL after a renewal was sent. */
const heldShare = 0.9;
/** Renewals are sent after a third of the TTL. Only a silence longer than this share of it means lost contact. */
const quietShare = 0.5;

/** How many reader keys this process has created, by store. */
const counts = new WeakMap<object, number>();

/**
 * Registers this process as a reader. A draining instance waits for every reader's acknowledgement, which this process
 * gives as soon as its view of that service shows the drain.
 *
 * The key expires with the session. A process that is partitioned for longer blocks no drain, and its `staleMs` shows
 * that its views may be outdated.
 */
export class Presence implements SessionDependent {
  /** This process's reader key. All its views watch it too, to know when they have reached its revision. */
  readonly key: string;
  readonly #kv: Kv<string, RegistryRecord>;
  readonly #sessions: Sessions;
  readonly #followers = new Map<string, Follower>();
  readonly #scope = new TaskScope(() => this.#withdraw());
  #lost = new AbortController();
  /** Set once all views have reached the revision of the reader key. It is valid for as long as its session. */
  #present: Present | undefined;
  readonly #waiting: (() => void)[] = [];
  /** Set while this process lacks permission to register as a reader. */
  #refusal: CoterieError | undefined;
  /** When the cluster last answered this process as a registered reader. */
  #contactMs = -Infinity;

  /** @param member the name of the peer. It is unique, so a restarted peer replaces its predecessor's entry. */
  constructor(kv: Kv<string, RegistryRecord>, sessions: Sessions, member: string | undefined) {
    this.#kv = kv;
    this.#sessions = sessions;
    const { store } = placeIn(kv);
    const nth = (counts.get(store) ?? 0) + 1;
    counts.set(store, nth);
    // Replicas share a client name, and often a process id. Readers with one key would acknowledge for each other.
    const name = member ?? `${sessions.member} ${systemRandom().toString(36).slice(2)}`;
    // `nth` keeps the pending removal of an earlier entry from deleting this one.
    this.key = keyOf('service-readers', `${name} ${sessions.ttlMs} ${nth}`);
    void inRootContext(() => this.#run());
  }

  /** An upper bound of the time without contact: 0 while the cluster responds, and `Infinity` before it first has. */
  staleMs(nowMs: number): number {
    this.#sampleContact(nowMs);
    const silentMs = nowMs - this.#contactMs;
    return silentMs <= this.#sessions.ttlMs * quietShare ? 0 : silentMs;
  }

  #sampleContact(nowMs: number): void {
    const lease = this.#present?.session.lease;
    if (lease?.held !== true) return;
    this.#contactMs = Math.max(this.#contactMs, nowMs - Math.max(0, lease.ttlMs * heldShare - lease.remainingMs()));
  }

  /**
   * Resolves when a view has reached this process's registration as a reader, or has closed. From then on, drains wait
   * for it. Before that, and again after a lost session, its replica may show instances that are long gone.
   *
   * @throws CoterieError ERR_PERMISSION if this process may not register as a reader; the error of a failed peer
   */
  async caughtUp(follower: Follower): Promise<void> {
    const failure = failureOf(this.#kv);
    if (failure !== undefined && !follower.closed) return rejectLater(this.#kv, failure);
    while (!follower.closed) {
      assertNoFailure(this.#kv);
      const present = this.#present;
      if (present?.session.held === true) {
        await follower.reached(present.seen);
        // The session may have ended meanwhile.
        if (present.session.held) return;
      } else if (this.#refusal !== undefined) throw this.#refusal;
      else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
  }

  follow(service: string, follower: Follower): void {
    this.#followers.set(service, follower);
  }

  unfollow(service: string, follower: Follower): void {
    if (this.#followers.get(service) === follower) this.#followers.delete(service);
    this.#wake();
  }

  /** Call this when the last view has closed. */
  close(): void {
    void this.#scope.close();
  }

  #withdraw(): void {
    this.#lost.abort();
    const session = this.#sessions.current;
    session?.leave(this.key);
    session?.remove(this.#kv.op.delete(this.key));
  }

  lost(): void {
    this.#lost.abort();
  }

  #wake(): void {
    for (const resolve of this.#waiting.splice(0)) resolve();
  }

  async #run(): Promise<void> {
    const { clock, logger, ttlMs } = this.#sessions;
    // Sampled periodically, because a lost lease no longer reports its last renewal.
    const timer = unref(clock.setInterval(() => this.#sampleContact(clock.now()), ttlMs / 2));
    const { signal } = this.#scope;
    // It registers again as soon as possible. Waiters get a permission error at once.
    const onError = (error: unknown): void => {
      this.#refusal = isForbidden(error) ? error : undefined;
      if (this.#refusal !== undefined) this.#wake();
    };
    onceAborted(signal, () => clock.clearInterval(timer));
    const unlisten = onFailure(this.#kv, () => this.#wake());
    await retry({ clock, logger, signal, what: 'registering as a caller of services', onError }, async (progress) => {
      this.#scope.closeWith(this.#kv, 'resources');
      for (;;) {
        const session = await this.#sessions.open();
        if (signal.aborted) return undefined;
        this.#lost = new AbortController();
        session.enter(this.key, this);
        // Until a deleted key is written again, draining instances do not wait for this process.
        if ((await this.#announce(session, this.#lost.signal, progress)) === 'ended') return again;
      }
    });
    unlisten();
    this.close();
  }

  /** Writes this process's key and keeps it up to date, until the session ends or the key is deleted. */
  async #announce(session: Session, signal: AbortSignal, progress: () => void): Promise<'deleted' | 'ended'> {
    const { lease } = session;
    const { revision } = await this.#kv.put(this.key, { seen: 0 }, { lease });
    await Promise.all([...this.#followers.values()].map((follower) => follower.reached(revision)));
    if (signal.aborted) return 'ended';
    await this.#kv.put(this.key, { seen: revision }, { lease });
    const present = { session, seen: revision };
    this.#present = present;
    this.#refusal = undefined;
    this.#wake();
    const end = await this.#acknowledge(present, signal, progress);
    if (end === 'deleted') {
      // An instance may have drained meanwhile, so `ready()` has to wait for the views again.
      this.#sampleContact(this.#sessions.clock.now());
      this.#present = undefined;
    }
    return end;
  }

  /** Acknowledges each draining instance as soon as the view of its service shows it. */
  async #acknowledge(present: Present, signal: AbortSignal, progress: () => void): Promise<'deleted' | 'ended'> {
    const { lease } = present.session;
    const announcedAt = present.seen;
    let { seen } = present;
    let exists = false;
    const ranges = [{ prefix: leavingArea }, this.key];
    // After any error, this process announces itself again.
    const loop = { ...present.session.loop('following drains'), signal, isFatal: () => true };
    for await (const { revision, events } of follow(this.#kv, () => ranges, loop)) {
      for (const event of events) {
        if (event.entry.key === this.key) exists = event.type === 'put';
        else if (event.type === 'put') {
          const { value, modRevision } = event.entry;
          await this.#followers.get((value as Leaving).service)?.reached(modRevision);
          seen = Math.max(seen, modRevision);
        }
      }
      progress();
      // A write after `close()` would leave a key that blocks every drain.
      if (signal.aborted) break;
      // A lagging replica may not have the key yet.
      if (!exists && revision > announcedAt) return 'deleted';
      if (seen === present.seen) continue;
      await this.#kv.put(this.key, { seen }, { lease });
      present.seen = seen;
    }
    return 'ended';
  }
}
