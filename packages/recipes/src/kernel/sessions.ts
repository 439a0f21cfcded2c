import { CoterieError } from '@coterie/errors';
import { loggerFor, type AnyKv, type CallOptions, type Kv, type Logger } from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import { checkKv, optionsOf } from './arguments.js';
import { backgroundOf, type Background } from './background.js';
import { checkInteger } from './numbers.js';
import { refuse } from './pacing.js';
import { isExpiring, Session } from './session.js';
import type { RecipeClock } from './system-clock.js';
import { placeIn, unfenced } from './unfenced.js';

/** Options of the session that holds a recipe's locks and leaderships. */
export interface SessionOptions {
  /**
   * The session's time to live (TTL), in ms. Default 10,000. A process that is paused or partitioned for longer loses
   * its locks and leaderships.
   */
  ttlMs?: number | undefined;
  /** Receives background errors and retries; `false` silences them. Default: the logger of the `Kv`. */
  logger?: Logger | false | undefined;
  /** Default: the clock of the `Kv`. */
  clock?: RecipeClock | undefined;
}

const defaultTtlMs = 10_000;
/** Longer timers fire at once in Node. */
const ttlMsMax = 2 ** 31 - 1;
/** A lease may have expired when its grant arrives. After this many grants, one is used anyway. */
const grantsMax = 3;
/** A call fails after this many sessions in a row turned out to have expired. */
export const sessionsMax = 3;
/** The most keys that one lease can have. */
export const sessionKeysMax = 10_000;
/** An application may compute a TTL for each call. Only the most recently used ones are remembered. */
const ttlsMax = 100;
/** The sessions of each store, by TTL. */
const byStore = new WeakMap<object, Map<number, Sessions>>();

/** Provides the current session. It is opened on first use, and again after a loss. */
export class Sessions {
  /** The holder's name, as other processes see it. */
  readonly member: string;
  readonly clock: RecipeClock;
  /** That of the first recipe that has one. */
  logger: Logger | undefined;
  readonly #kv: Kv;
  readonly ttlMs: number;
  #current: Session | undefined;
  #opening: Promise<Session> | undefined;
  readonly #forReports: { readonly sessions: Sessions; reports: number }[] = [];

  constructor(kv: AnyKv, ttlMs: number, { clock, logger }: Background) {
    this.#kv = unfenced(kv).withEncoding({ key: 'utf8', value: 'utf8' });
    this.ttlMs = ttlMs;
    this.clock = clock;
    this.logger = logger;
    this.member = placeIn(kv).member ?? `process ${process.pid}`;
  }

  get current(): Session | undefined {
    return this.#current;
  }

  /** Reserves a key in separate sessions, so that configuration reports never crowd out locks. Call `release` once. */
  forReport(): { readonly sessions: Sessions; readonly release: () => void } {
    const found = this.#forReports.find(({ reports }) => reports < sessionKeysMax);
    const share = found ?? { sessions: new Sessions(this.#kv, this.ttlMs, this), reports: 0 };
    if (found === undefined) this.#forReports.push(share);
    share.reports++;
    const release = (): void => {
      share.reports--;
    };
    return { sessions: share.sessions, release };
  }

  /** Waits for a leader without a timeout. Callers apply their own. */
  open(): Promise<Session> {
    if (this.#current?.closing === true)
      return refuse(
        this.#kv,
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
      // The TTL counts from the request, so an outage can use up most of it. A failed renewal is repeated by the lease.
      if (lease.held && isExpiring(lease)) await lease.renew({ timeoutMs: this.ttlMs }).catch(() => undefined);
      // The response took longer than the TTL, as after an outage. Entries under this lease would be lost, and would
      // block other processes until the store expires it.
      if (!lease.held && grant < grantsMax) continue;
      this.#current = new Session(this.#kv, lease, this);
      return this.#current;
    }
  }
}

/**
 * The sessions of a store, shared by all recipes with the same TTL.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function sessionsOf(kv: AnyKv, opts?: SessionOptions): Sessions {
  checkKv(kv);
  const { ttlMs = defaultTtlMs, ...given } = optionsOf(opts, ['ttlMs', 'logger', 'clock']);
  checkInteger('ttlMs', ttlMs, 100, ttlMsMax);
  const background = backgroundOf(kv, given);
  const { store } = placeIn(kv);
  const known = byStore.get(store) ?? new Map<number, Sessions>();
  byStore.set(store, known);
  const sessions = known.get(ttlMs) ?? new Sessions(kv, ttlMs, background);
  // One silent recipe does not silence the others that share its session.
  if (sessions.logger === undefined || sessions.logger === loggerFor(false)) sessions.logger = background.logger;
  known.delete(ttlMs);
  known.set(ttlMs, sessions);
  // Recipes that use the dropped entry keep it. Later ones with its TTL get a lease of their own.
  if (known.size > ttlsMax) known.delete(known.keys().next().value!);
  return sessions;
}
