import { CoterieError, type ErrorCode } from '@coterie/errors';
import type { AnyKv, Logger } from '@coterie/kv';
import type { acquire, tryAcquire, Wanted } from '../kernel/acquire.js';
import { Call } from '../kernel/call.js';
import type { Hold } from '../kernel/hold.js';
import type { Holding } from '../kernel/holding.js';
import type { Sessions } from '../kernel/sessions.js';
import { placeIn, unfenced } from '../kernel/unfenced.js';
import { timedOut } from '../kernel/waiting.js';
import { LocalHolding } from './local-holding.js';
import { AcquireTimeout } from './acquire-timeout.js';
import { localMutexOf, type LocalMutex } from './local-mutex.js';

/**
 * Acquires a cluster lock, or a process-local one if the cluster does not respond within the call's timeout.
 *
 * Callers always pass a local mutex first. A degraded holder is therefore alone in this process, even once the cluster
 * is back and would grant the lock to the next caller.
 */
export class Degrading {
  readonly #kv: AnyKv;
  readonly #sessions: Sessions;
  readonly #logger: Logger | undefined;
  readonly #prefix: string;

  /** @param prefix the prefix of the lock's queue */
  constructor(kv: AnyKv, sessions: Sessions, prefix: string, logger: Logger | undefined) {
    this.#kv = unfenced(kv);
    this.#sessions = sessions;
    this.#logger = logger;
    this.#prefix = prefix;
  }

  get #localMutex(): LocalMutex {
    return localMutexOf(this.#kv, this.#prefix);
  }

  /** @throws CoterieError as `take`, except when the cluster does not respond */
  async acquire(take: typeof acquire, wanted: Wanted, call: Call): Promise<Hold> {
    return (await this.#behind(take, wanted, call))!;
  }

  /** @returns undefined if the lock is held, in this process or another */
  async tryAcquire(take: typeof tryAcquire, wanted: Wanted, call: Call): Promise<Hold | undefined> {
    return this.#localMutex.free ? this.#behind(take, wanted, call) : undefined;
  }

  /** @returns a function that reports whether a write was answered since now, or since its previous call */
  #listen(): () => boolean {
    const { answeredWrites } = placeIn(this.#kv);
    let seen = answeredWrites?.();
    return () => seen !== (seen = answeredWrites?.());
  }

  async #behind(take: typeof acquire | typeof tryAcquire, wanted: Wanted, call: Call): Promise<Hold | undefined> {
    const heard = this.#listen();
    const { timeoutMs = Infinity } = call.rest();
    const [mutex, { clock }] = [this.#localMutex, this.#sessions];
    const leave = await mutex.enter(wanted.name, call);
    const { answeredWrites } = placeIn(this.#kv);
    const [earlier, answered, startMs] = [mutex.silence, answeredWrites?.(), clock.now()];
    mutex.silence = undefined;
    try {
      let holding = await this.#reach(take, wanted, call, heard);
      // Each repetition needs a lost session, so this cannot spin.
      while (holding === 'lost') holding = await this.#reach(take, wanted, call, this.#listen());
      if (holding === 'silent') {
        const earlierMs = earlier !== undefined && earlier.answered === answeredWrites?.() ? earlier.ms : 0;
        const ms = earlierMs + clock.now() - startMs;
        mutex.silence = { ms, answered };
        // The wait for other local callers may have left too little time for a round trip.
        if (timeoutMs !== Infinity && ms < timeoutMs / 2) throw timedOut(timeoutMs);
        tell(this.#logger, wanted.name);
        return new LocalHolding(this.#kv, wanted.name, clock, leave);
      }
      if (holding === undefined) leave();
      else holding.onOver(leave);
      return holding;
    } catch (error) {
      leave();
      throw error;
    }
  }

  /** @returns 'lost' if the session expired during the wait; 'silent' if the cluster did not respond */
  async #reach(
    take: typeof acquire | typeof tryAcquire,
    wanted: Wanted,
    call: Call,
    heard: () => boolean,
  ): Promise<Holding | undefined | 'lost' | 'silent'> {
    const timeout = new AcquireTimeout(call, this.#sessions, heard);
    const meet: Wanted['meet'] = (...found) => {
      timeout.answered();
      wanted.meet?.(...found);
    };
    try {
      return await take({ ...wanted, meet }, new Call({ signal: timeout.signal }, this.#sessions.clock));
    } catch (error) {
      if (call.signal?.aborted === true) throw error;
      if (timeout.over === 'silent' && isCode(error, ['ERR_ABORTED', 'ERR_TIMEOUT', 'ERR_NO_LEADER'])) return 'silent';
      if (timeout.over === 'busy') throw timedOut(timeout.timeoutMs);
      // Only a lost session is retried, not an entry that another process removed.
      if (isCode(error, ['ERR_LOCK_LOST', 'ERR_LEASE_NOT_FOUND']) && this.#sessions.current?.held !== true)
        return 'lost';
      throw error;
    } finally {
      timeout.end();
    }
  }
}

function isCode(error: unknown, codes: readonly ErrorCode[]): boolean {
  return error instanceof CoterieError && codes.includes(error.code);
}

function tell(logger: Logger | undefined, lock: string): void {
  try {
    logger?.warn({ lock }, 'the cluster could not be reached: a lock is held only within this process');
  } catch {
    // A logger that throws is the application's fault, and must not become ours.
  }
}
