import { clearTimeout, setImmediate, setTimeout } from '@coterie/system';
import { HttpError } from '../http/http-error.js';
import { limits } from '../limits.js';

/** One request's use of the member. */
export interface Pass {
  /** Reports the bytes of the body so far. It takes memory but no turn while it arrives. @throws HttpError 429 */
  readonly receive: (bytes: number) => void;
  /** Call it once the body has arrived, so that a slow sender holds no place. @throws HttpError 429 */
  start(): void;
  /** Counts bytes that the request has received or read. A large request waits here. @throws HttpError 429 */
  readonly charge: (bytes: number) => Promise<void>;
  /** Call it when the response has left the process. */
  readonly end: () => void;
}

const busy = (limit: string): HttpError =>
  new HttpError(429, `the console is at its limit of ${limit}`, { 'retry-after': '1' });

/**
 * Shares the member's time and memory among accounts. A small request costs little of either, so only their number is
 * limited. Large ones run one at a time for each account, and share one step per event-loop iteration.
 */
export class Admission {
  readonly #started = new Set<{ readonly user: string }>();
  readonly #bodies = new Map<{ readonly user: string }, number>();
  /** The users who have a large request running. */
  readonly #large = new Set<string>();
  readonly #waiting = new Set<{ readonly user: string; readonly admit: () => void }>();
  #step: Promise<void> = Promise.resolve();

  pass(user: string): Pass {
    const place = { user };
    let total = 0;
    let turn: Promise<void> | undefined;
    return {
      receive: (bytes) => {
        if (bytes <= limits.smallBytes || total < 0) return;
        let [own, all] = [0, 0];
        for (const [other, held] of this.#bodies.set(place, bytes))
          [own, all] = [other.user === user ? own + held : own, all + held];
        if (own <= limits.heldBodyBytes && all <= limits.largeRequests * limits.heldBodyBytes) return;
        this.#bodies.delete(place);
        const whose = own > limits.heldBodyBytes ? 'this account' : `each of ${limits.largeRequests} accounts`;
        throw busy(`${limits.heldBodyBytes} bytes of requests for ${whose}`);
      },
      start: () => {
        const most = this.#started.size < limits.requests ? limits.userRequests : limits.reservedRequests;
        if (countOf(this.#started, user) >= most) throw busy(`${most} requests at a time for this account`);
        this.#started.add(place);
      },
      charge: async (bytes) => {
        if ((total += bytes) <= limits.smallBytes) return;
        await (turn ??= this.#turnOf(user));
        await (this.#step = this.#step.then(() => new Promise((resolve) => setImmediate(resolve))));
      },
      end: () => {
        this.#started.delete(place);
        this.#bodies.delete(place);
        // A refused turn has nothing to release.
        turn?.then(() => this.#release(user)).catch(() => undefined);
        // Parallel reads may outlive a failed request, and must not take a turn that is never released.
        [turn, total] = [undefined, -Infinity];
      },
    };
  }

  #turnOf(user: string): Promise<void> {
    return new Promise((resolve, reject) => {
      if (countOf(this.#waiting, user) >= limits.waitingRequests)
        throw busy(`${limits.waitingRequests} waiting large requests for this account`);
      const timer = setTimeout(() => {
        this.#waiting.delete(waiter);
        reject(busy(`1 large request at a time for each account, and ${limits.largeRequests} in total`));
      }, limits.waitMs);
      const admit = (): void => {
        clearTimeout(timer);
        resolve();
      };
      const waiter = { user, admit };
      this.#waiting.add(waiter);
      this.#admit();
    });
  }

  #release(user: string): void {
    this.#large.delete(user);
    this.#admit();
  }

  #admit(): void {
    for (const waiter of this.#waiting) {
      if (this.#large.size === limits.largeRequests || this.#large.has(waiter.user)) continue;
      this.#waiting.delete(waiter);
      this.#large.add(waiter.user);
      waiter.admit();
    }
  }
}

const countOf = (requests: Iterable<{ readonly user: string }>, user: string): number =>
  [...requests].filter((each) => each.user === user).length;
