import { CoterieError, invalidWrite } from '@coterie/errors';
import type { AnyKv, CallOptions, Kv, Logger } from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import { checkKv, checkObject, optionsOf } from './arguments.js';
import { Session } from './session.js';
import type { RecipeClock } from './system-clock.js';
import { clockOf, placeIn, unfenced } from './unfenced.js';

/** Options of the session that holds a recipe's locks and leaderships. */
export interface SessionOptions {
  /**
   * The session's time to live (TTL), in ms. Default 10,000. A process that is paused or partitioned for longer loses
   * its locks and leaderships.
   */
  ttlMs?: number | undefined;
  /** Receives background errors and retries. By default, nothing is logged. */
  logger?: Logger | undefined;
  /** Default: the clock of the `Kv`. */
  clock?: RecipeClock | undefined;
}

const defaultTtlMs = 10_000;
/** Longer timers fire at once in Node. */
const ttlMsMax = 2 ** 31 - 1;
/** Leases that may be over when their answer comes, one after the other, before one is taken as it is. */
const grantsMax = 3;
/** The most keys that one lease can have. */
export const sessionKeysMax = 10_000;
/** Those of one store, by time to live. A store that is gone takes them with it. */
const byStore = new WeakMap<object, Map<number, Sessions>>();

/** The session of the moment, opened when it is first needed, and again when it was lost. */
export class Sessions {
  /** Who holds, as others are shown it. */
  readonly member: string;
  readonly clock: RecipeClock;
  readonly #kv: Kv;
  readonly ttlMs: number;
  #current: Session | undefined;
  #opening: Promise<Session> | undefined;
  readonly #forReports: { readonly sessions: Sessions; reports: number }[] = [];

  constructor(kv: AnyKv, ttlMs: number, clock: RecipeClock) {
    this.#kv = unfenced(kv).withEncoding({ key: 'utf8', value: 'utf8' });
    this.ttlMs = ttlMs;
    this.clock = clock;
    this.member = placeIn(kv).member ?? `process ${process.pid}`;
  }

  /** The session of the moment, if there is one. */
  get current(): Session | undefined {
    return this.#current;
  }

  /** Reserves a key in separate sessions, so that configuration reports never crowd out locks. Call `release` once. */
  forReport(): { readonly sessions: Sessions; readonly release: () => void } {
    const found = this.#forReports.find(({ reports }) => reports < sessionKeysMax);
    const share = found ?? { sessions: new Sessions(this.#kv, this.ttlMs, this.clock), reports: 0 };
    if (found === undefined) this.#forReports.push(share);
    share.reports++;
    const release = (): void => {
      share.reports--;
    };
    return { sessions: share.sessions, release };
  }

  /** Waits for a leader, however long that takes: whoever waits with it has limits of its own. */
  open(): Promise<Session> {
    if (this.#current?.closing === true)
      return Promise.reject(
        new CoterieError('ERR_CLOSED', { message: 'the store is closing', outcome: 'not-applied' }),
      );
    if (this.#current?.held === true) return Promise.resolve(this.#current);
    this.#opening ??= inRootContext(() => this.#open().finally(() => (this.#opening = undefined)));
    return this.#opening;
  }

  async #open(): Promise<Session> {
    const forever: CallOptions = { timeoutMs: Infinity };
    for (let grant = 1; ; grant++) {
      const lease = await this.#kv.lease({ ...forever, ttlMs: this.ttlMs });
      // An answer that took longer than the lease lives, as after an outage: what was made with it would be lost, and
      // stand in everybody's way until the store finds out.
      if (!lease.held && grant < grantsMax) continue;
      this.#current = new Session(this.#kv, lease, this.clock);
      return this.#current;
    }
  }
}

/**
 * The sessions of a store: all that asks for the same time to live shares them.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function sessionsOf(kv: AnyKv, opts?: SessionOptions): Sessions {
  checkKv(kv);
  const { ttlMs = defaultTtlMs, clock = clockOf(kv), logger } = optionsOf(opts, ['ttlMs', 'logger', 'clock']);
  if (!Number.isSafeInteger(ttlMs) || ttlMs < 100 || ttlMs > ttlMsMax)
    throw invalidWrite('ttlMs', `must be an integer from 100 to ${ttlMsMax}`);
  checkObject(clock, 'clock', ['now', 'setInterval', 'clearInterval']);
  if (logger !== undefined) checkObject(logger, 'logger', ['warn', 'error']);
  const { store } = placeIn(kv);
  const known = byStore.get(store) ?? new Map<number, Sessions>();
  byStore.set(store, known);
  const sessions = known.get(ttlMs) ?? new Sessions(kv, ttlMs, clock);
  known.set(ttlMs, sessions);
  return sessions;
}
