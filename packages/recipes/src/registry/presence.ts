import type { CoterieError } from '@coterie/errors';
import { type Kv, onceAborted } from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import { isForbidden, storeIsClosed } from '../kernel/lasting-faults.js';
import { keyOf } from '../kernel/names.js';
import { Backoff } from '../kernel/backoff.js';
import type { Session, SessionDependent } from '../kernel/session.js';
import type { Sessions } from '../kernel/sessions.js';
import { systemRandom } from '../kernel/system-random.js';
import { sleep } from '../kernel/waiting.js';
import { leavingArea } from './keys.js';
import type { Leaving, RegistryRecord } from './records.js';

/** What follows the instances of one service. */
export interface Follower {
  /** Resolves when it knows all up to a revision that changed something there, or made this process present. */
  reached(revision: number): Promise<void>;
  /** It follows no more: its store has closed, or nobody asks it any more. */
  readonly closed: boolean;
}

/** A session under which this process is present. */
interface Present {
  readonly session: Session;
  /** Who follows from the same place knows all up to here, or will soon. */
  seen: number;
}

/** Counted from when a renewal was sent, a lease is held for its time to live less a tenth. */
const heldShare = 0.9;
/** Renewals are sent after a third of a life. Only a silence that is longer than this share of it says anything. */
const quietShare = 0.5;

/** How often a process has begun to pick. */
const counts = new WeakMap<Sessions, number>();

/**
 * This process among those that pick instances. Whoever leaves waits until each of them says that it knows: it says so
 * as soon as its own view of that service shows it.
 *
 * It goes with its session. A process that is cut off for longer keeps nobody waiting, and tells by `staleMs` that it
 * may not know.
 */
export class Presence implements SessionDependent {
  /** Its own entry, which all its followers watch besides: so they know when they have come past it. */
  readonly key: string;
  readonly #kv: Kv<string, RegistryRecord>;
  readonly #sessions: Sessions;
  readonly #followers = new Map<string, Follower>();
  readonly #over = new AbortController();
  #lost = new AbortController();
  /** Set once all who follow know what was so when it became present. Over with its session. */
  #present: Present | undefined;
  #waiting: (() => void)[] = [];
  /** Why this process cannot be present, if it may not. */
  #refusal: CoterieError | undefined;
  /** When the cluster was last known to answer a process that is present. */
  #contactMs = -Infinity;

  /** @param member the name of the peer. It is unique, so a restarted peer replaces its predecessor's entry. */
  constructor(kv: Kv<string, RegistryRecord>, sessions: Sessions, member: string | undefined) {
    this.#kv = kv;
    this.#sessions = sessions;
    const nth = (counts.get(sessions) ?? 0) + 1;
    counts.set(sessions, nth);
    // Replicas share a client name, and often a process id. Readers with one key would acknowledge for each other.
    const name = member ?? `${sessions.member} ${systemRandom().toString(36).slice(2)}`;
    // `nth` keeps the pending removal of an earlier entry from deleting this one.
    this.key = keyOf('service-readers', `${name} ${sessions.ttlMs} ${nth}`);
    void inRootContext(() => this.#be());
  }

  /** For how long the cluster has not been heard of, at most; 0: it answers; `Infinity`: it has not yet. */
  staleMs(nowMs: number): number {
    this.#listen(nowMs);
    const silentMs = nowMs - this.#contactMs;
    return silentMs <= this.#sessions.ttlMs * quietShare ? 0 : silentMs;
  }

  #listen(nowMs: number): void {
    const lease = this.#present?.session.lease;
    if (lease?.held !== true) return;
    this.#contactMs = Math.max(this.#contactMs, nowMs - Math.max(0, lease.ttlMs * heldShare - lease.remainingMs()));
  }

  /**
   * Resolves when a follower knows all that was so when this process became present. From then on whoever leaves waits
   * for it. Until then it may be shown what has long gone, as its replica may be behind; and again when its session was
   * lost, as nobody has waited for it since. Resolves, too, when the follower is over.
   *
   * @throws CoterieError ERR_PERMISSION where this process may not be present
   */
  async caughtUp(follower: Follower): Promise<void> {
    while (!follower.closed) {
      const present = this.#present;
      if (present?.session.held === true) {
        await follower.reached(present.seen);
        // That may have taken longer than the session has lived.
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

  /** Nothing is picked here any more. */
  close(): void {
    this.#over.abort();
    this.#lost.abort();
    const session = this.#sessions.current;
    session?.leave(this.key);
    session?.remove(this.#kv.op.delete(this.key));
  }

  lost(): void {
    this.#lost.abort();
  }

  #wake(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const resolve of waiting) resolve();
  }

  stop(): Promise<void> {
    this.close();
    return Promise.resolve();
  }

  async #be(): Promise<void> {
    const { clock, ttlMs } = this.#sessions;
    const backoff = new Backoff();
    // The lease does not say when it was renewed last once it is lost.
    const timer = clock.setInterval(() => this.#listen(clock.now()), ttlMs / 2);
    (timer as { unref?: () => void } | undefined)?.unref?.();
    onceAborted(this.#over.signal, () => clock.clearInterval(timer));
    while (!this.#over.signal.aborted) {
      try {
        const session = await this.#sessions.open();
        if (this.#over.signal.aborted) return;
        this.#lost = new AbortController();
        session.enter(this.key, this);
        // Until a deleted key is written again, draining instances do not wait for this process.
        if ((await this.#announce(session, this.#lost.signal, backoff)) === 'deleted') continue;
      } catch (error) {
        if (storeIsClosed(error)) this.#over.abort();
        // It is present again as soon as that is possible; who may not be is told so.
        this.#refusal = isForbidden(error) ? error : undefined;
        if (this.#refusal !== undefined) this.#wake();
      }
      await sleep(backoff.next(), clock, this.#over.signal);
    }
  }

  /** Writes this process's key and keeps it up to date, until the session ends or the key is deleted. */
  async #announce(session: Session, signal: AbortSignal, backoff: Backoff): Promise<'deleted' | 'ended'> {
    const { lease } = session;
    const { revision } = await this.#kv.put(this.key, { seen: 0 }, { lease });
    await Promise.all([...this.#followers.values()].map((follower) => follower.reached(revision)));
    if (signal.aborted) return 'ended';
    await this.#kv.put(this.key, { seen: revision }, { lease });
    const present = { session, seen: revision };
    this.#present = present;
    this.#refusal = undefined;
    this.#wake();
    const end = await this.#acknowledge(present, signal, backoff);
    if (end === 'deleted') {
      // An instance may have drained meanwhile, so `ready()` has to wait for the views again.
      this.#listen(this.#sessions.clock.now());
      this.#present = undefined;
    }
    return end;
  }

  /** Acknowledges each draining instance as soon as the view of its service shows it. */
  async #acknowledge(present: Present, signal: AbortSignal, backoff: Backoff): Promise<'deleted' | 'ended'> {
    const { lease } = present.session;
    const announcedAt = present.seen;
    let { seen } = present;
    let exists = false;
    const ranges = { anyOf: [{ prefix: leavingArea }, this.key] };
    for await (const { kind, revision, events } of this.#kv.watch(ranges, { initial: true, signal })) {
      for (const event of events) {
        if (event.entry.key === this.key) exists = event.type === 'put';
        else if (event.type === 'put') {
          const { value, modRevision } = event.entry;
          await this.#followers.get((value as Leaving).service)?.reached(modRevision);
          seen = Math.max(seen, modRevision);
        }
      }
      backoff.reset();
      // The initial state arrives in key order, so an earlier revision may still follow.
      if (kind === 'initial') continue;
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
