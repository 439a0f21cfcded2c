import type { AnyKv, Logger } from '@coterie/kv';
import { hasCode } from '@coterie/errors';
import type { acquire, tryAcquire, Wanted } from '../kernel/acquire.js';
import { loggerOf } from '../kernel/background.js';
import { Call } from '../kernel/call.js';
import type { Hold } from '../kernel/hold.js';
import type { Holding } from '../kernel/holding.js';
import { warn } from '../kernel/report.js';
import type { Sessions } from '../kernel/sessions.js';
import { placeIn, unfenced } from '../kernel/unfenced.js';
import { timedOut } from '../kernel/waiting.js';
import { AcquireTimeout } from './acquire-timeout.js';
import { LocalHolding } from './local-holding.js';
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
  constructor(kv: AnyKv, sessions: Sessions, prefix: string, logger: Logger | false | undefined) {
    this.#kv = unfenced(kv);
    this.#sessions = sessions;
    this.#logger = loggerOf(kv, logger);
    this.#prefix = prefix;
  }

  get #localMutex(): LocalMutex {
    return localMutexOf(this.#kv, this.#prefix);
  }

  /** @throws CoterieError as `take`, except when the cluster does not respond */
  async acquire(take: typeof acquire, wanted: Wanted, call: Call): Promise<Hold> {
    return (await this.#underLocalMutex(take, wanted, call))!;
  }

  /** @returns undefined if the lock is held, in this process or another */
  async tryAcquire(take: typeof tryAcquire, wanted: Wanted, call: Call): Promise<Hold | undefined> {
    return this.#localMutex.free ? this.#underLocalMutex(take, wanted, call) : undefined;
  }

  /** @returns a function that reports whether a write was answered since now, or since its previous call */
  #answerProbe(): () => boolean {
    const { answeredWrites } = placeIn(this.#kv);
    let seen = answeredWrites?.();
    return () => seen !== (seen = answeredWrites?.());
  }

  async #underLocalMutex(take: typeof tryAcquire, wanted: Wanted, call: Call): Promise<Hold | undefined> {
    const wasAnswered = this.#answerProbe();
    const { timeoutMs = Infinity } = call.rest();
    const [mutex, { clock }] = [this.#localMutex, this.#sessions];
    const leave = await mutex.enter(wanted.name, call);
    const { answeredWrites } = placeIn(this.#kv);
    const [earlier, answered, startMs] = [mutex.silence, answeredWrites?.(), clock.now()];
    mutex.silence = undefined;
    try {
      let holding = await this.#tryCluster(take, wanted, call, wasAnswered);
      // Each repetition needs a lost session, so this cannot spin.
      while (holding === 'lost') holding = await this.#tryCluster(take, wanted, call, this.#answerProbe());
      if (holding === 'silent') {
        const earlierMs = earlier !== undefined && earlier.answered === answeredWrites?.() ? earlier.ms : 0;
        const ms = earlierMs + clock.now() - startMs;
        mutex.silence = { ms, answered };
        // The wait for other local callers may have left too little time for a round trip. So half of the timeout
        // must have gone to asking the cluster. The time that they held the lock is no sign of an outage.
        if (timeoutMs !== Infinity && ms < timeoutMs / 2) throw timedOut(timeoutMs);
        const message = 'the cluster could not be reached: a lock is held only within this process';
        warn(this.#logger, { lock: wanted.name }, message);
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
  async #tryCluster(
    take: typeof tryAcquire,
    wanted: Wanted,
    call: Call,
    wasAnswered: () => boolean,
  ): Promise<Holding | undefined | 'lost' | 'silent'> {
    const timeout = new AcquireTimeout(call, this.#sessions, wasAnswered);
    const onEntered: Wanted['onEntered'] = (...found) => {
      timeout.answered();
      wanted.onEntered?.(...found);
    };
    try {
      return await take({ ...wanted, onEntered }, new Call({ signal: timeout.signal }, this.#sessions.clock));
    } catch (error) {
      if (call.signal?.aborted === true) throw error;
      if (timeout.over === 'silent' && hasCode(error, 'ERR_ABORTED', 'ERR_TIMEOUT', 'ERR_NO_LEADER')) return 'silent';
      if (timeout.over === 'busy') throw timedOut(timeout.timeoutMs);
      // Only a lost session is retried, not an entry that another process removed.
      if (hasCode(error, 'ERR_LOCK_LOST', 'ERR_LEASE_NOT_FOUND') && this.#sessions.current?.held !== true)
        return 'lost';
      throw error;
    } finally {
      timeout.end();
    }
  }
}
