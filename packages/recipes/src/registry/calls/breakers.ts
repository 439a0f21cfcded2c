import type { Resilience } from './resilience.js';

/** Reports how an attempt ended. `undefined`: its caller aborted it, which is neither a success nor a failure. */
export type EndAttempt = (ok: boolean | undefined) => void;

/** The window slides one bucket at a time. */
const bucketCount = 10;

interface Bucket {
  readonly sinceMs: number;
  calls: number;
  failures: number;
}

/**
 * The circuit breaker of one instance. It opens when too many calls fail. After `restMs` it admits one trial call, and
 * only a successful trial closes it.
 *
 * cockatiel's breaker does not fit: it closes after a trial without a result, and it measures time by the wall clock.
 */
class Breaker {
  readonly incarnation: number | undefined;
  readonly #settings: Resilience['breaker'];
  readonly #now: () => number;
  /** The calls within `windowMs`. Replaced when the breaker opens, so that calls which began earlier do not count. */
  #recent: Bucket[] = [];
  /** `undefined` while the breaker is closed. */
  #openUntilMs: number | undefined;
  #inTrial = false;

  constructor(settings: Resilience['breaker'], now: () => number, incarnation: number | undefined) {
    this.#settings = settings;
    this.#now = now;
    this.incarnation = incarnation;
  }

  get closed(): boolean {
    return this.#openUntilMs === undefined;
  }

  get blocksUntilMs(): number {
    return this.#inTrial ? Infinity : (this.#openUntilMs ?? -Infinity);
  }

  begin(): EndAttempt {
    if (this.#openUntilMs !== undefined) return this.#beginTrial();
    const recent = this.#recent;
    return (ok) => {
      if (ok === undefined || recent !== this.#recent) return;
      this.#count(ok);
      if (!ok && this.#tooManyFailed()) this.#open();
    };
  }

  #beginTrial(): EndAttempt {
    this.#inTrial = true;
    return (ok) => {
      this.#inTrial = false;
      if (ok === true) this.#openUntilMs = undefined;
      else if (ok === false) this.#open();
    };
  }

  #open(): void {
    this.#openUntilMs = this.#now() + this.#settings.restMs;
    this.#recent = [];
  }

  #count(ok: boolean): void {
    const now = this.#now();
    const { windowMs } = this.#settings;
    while (this.#recent.length > 0 && this.#recent[0]!.sinceMs <= now - windowMs) this.#recent.shift();
    let bucket = this.#recent.at(-1);
    if (bucket === undefined || now >= bucket.sinceMs + windowMs / bucketCount) {
      bucket = { sinceMs: now, calls: 0, failures: 0 };
      this.#recent.push(bucket);
    }
    bucket.calls++;
    if (!ok) bucket.failures++;
  }

  #tooManyFailed(): boolean {
    const { failing, windowMs, callsPerSecond } = this.#settings;
    const calls = this.#recent.reduce((sum, bucket) => sum + bucket.calls, 0);
    const failures = this.#recent.reduce((sum, bucket) => sum + bucket.failures, 0);
    // With an infinite window, 0 * Infinity would be NaN.
    const callsMin = callsPerSecond === 0 ? 0 : (callsPerSecond * windowMs) / 1_000;
    return calls >= callsMin && failures >= calls * failing;
  }
}

/** What the breakers need from their service. */
export interface BreakerHost {
  readonly now: () => number;
  /** Changes when another process takes over the id; `undefined` if the id is not registered. */
  readonly incarnationOf: (id: string) => number | undefined;
}

/** One circuit breaker per instance. */
export class Breakers {
  readonly #settings: Resilience['breaker'];
  readonly #host: BreakerHost;
  readonly #breakers = new Map<string, Breaker>();
  /** The breakers that are not closed, so that a call does not look at every instance. */
  readonly #tripped = new Map<string, Breaker>();
  /** Breakers of removed instances are dropped at this size. */
  #pruneAt = 0;
  #blocked: readonly string[] = [];
  #blockedUntilMs = -Infinity;

  constructor(settings: Resilience['breaker'], host: BreakerHost) {
    this.#settings = settings;
    this.#host = host;
  }

  /** Starts an attempt on an instance that is not `blocked()`. */
  begin(id: string): EndAttempt {
    const known = this.#breakers.get(id);
    const breaker = known !== undefined && this.#isCurrent(id, known) ? known : this.#add(id);
    const end = breaker.begin();
    if (!breaker.closed) this.changed();
    return (ok) => {
      end(ok);
      if (!breaker.closed && this.#breakers.get(id) === breaker) this.#tripped.set(id, breaker);
      if (this.#tripped.has(id)) this.changed();
    };
  }

  /** A breaker or the list of instances has changed. */
  changed(): void {
    this.#blockedUntilMs = -Infinity;
  }

  /** Ids of the instances that must not be called now. The same frozen array is returned until they may differ. */
  blocked(): readonly string[] {
    const nowMs = this.#host.now();
    if (nowMs < this.#blockedUntilMs) return this.#blocked;
    this.#blockedUntilMs = Infinity;
    const ids: string[] = [];
    for (const [id, breaker] of this.#tripped) {
      if (breaker.closed || !this.#isCurrent(id, breaker)) this.#tripped.delete(id);
      else if (breaker.blocksUntilMs > nowMs) {
        ids.push(id);
        this.#blockedUntilMs = Math.min(this.#blockedUntilMs, breaker.blocksUntilMs);
      }
    }
    return (this.#blocked = Object.freeze(ids));
  }

  #add(id: string): Breaker {
    if (this.#breakers.size >= this.#pruneAt) {
      for (const [other, breaker] of this.#breakers) if (!this.#isCurrent(other, breaker)) this.#breakers.delete(other);
      this.#pruneAt = 2 * this.#breakers.size;
    }
    const breaker = new Breaker(this.#settings, this.#host.now, this.#host.incarnationOf(id));
    this.#breakers.set(id, breaker);
    return breaker;
  }

  #isCurrent(id: string, { incarnation }: Breaker): boolean {
    return incarnation === this.#host.incarnationOf(id);
  }
}
