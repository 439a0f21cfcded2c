import { CoterieError, invalidWrite } from '@coterie/errors';
import {
  onceAborted,
  type CallOptions,
  type Closable,
  type EndlessOptions,
  type Logger,
  type NamedMeters,
} from '@coterie/kv';
import { callOptions, checkDuration, checkFlag, checkFunction, optionsOf } from '../kernel/arguments.js';
import { Call } from '../kernel/call.js';
import { isForbidden } from '../kernel/errors.js';
import { endless } from '../kernel/observing.js';
import { isClosed, nextTurn } from '../kernel/pacing.js';
import { report } from '../kernel/report.js';
import type { RecipeClock } from '../kernel/system-clock.js';
import { perList, unchanging, type Balancer } from './balancers/balancer.js';
import { Caller, type Callable, type CallAttempt, type CallServiceOptions } from './calls/caller.js';
import type { Resilience } from './calls/resilience.js';
import type { Instance } from './instance.js';
import { Outliers } from './outliers.js';
import type { Pick } from './pick.js';
import type { Presence } from './presence.js';
import { Selector, type Selection } from './selection.js';
import type { ServiceView } from './service-view.js';

/** Options of {@link Service.pick}. */
export interface PickOptions {
  /** With `consistentHash` or `sticky`, requests with the same key go to the same instance. */
  hashKey?: string | undefined;
  /** Ids of instances to skip. */
  exclude?: readonly string[] | undefined;
}

/** A live view of a service's instances, with load balancing and retries. */
export interface Service<M = Readonly<Record<string, unknown>>> extends Closable {
  /**
   * Resolves when the view includes every change made before tracking began. After a partition that outlasted the
   * session, it waits until the process has reconnected and caught up.
   *
   * @throws CoterieError ERR_TIMEOUT, ERR_ABORTED, ERR_CLOSED, ERR_PERMISSION; the error of a failed or removed peer
   */
  ready(opts?: CallOptions): Promise<void>;
  /** All registered instances, whatever their status. The order is the same in every process. */
  readonly instances: readonly Instance<M>[];
  /**
   * Time since the last contact with the cluster, in ms; the view may lack changes made since. It is 0 while the
   * cluster responds, and `Infinity` before the first response. Lost contact is detected after half of the registry's
   * `ttlMs`.
   */
  readonly staleMs: number;
  /**
   * Picks an instance synchronously from the in-memory view.
   *
   * @throws CoterieError ERR_NO_INSTANCE, ERR_CLOSED
   */
  pick(opts?: PickOptions): Pick<M>;
  /**
   * Picks an instance and calls `fn` with it. A failed attempt is retried if that is safe, on another instance if there
   * is one. Every attempt runs in the caller's `AsyncLocalStorage` context.
   *
   * @param fn sends the request. It must throw or reject if the request failed.
   * @throws the last error of `fn`; CoterieError ERR_NO_INSTANCE, ERR_OVERLOADED, ERR_TIMEOUT, ERR_ABORTED, ERR_CLOSED
   */
  call<R>(
    fn: (instance: Instance<M>, ctx: CallAttempt) => PromiseLike<R> | R,
    opts?: CallServiceOptions<R>,
  ): Promise<R>;
  /**
   * Yields the list of instances now and after each change. A slow consumer skips to the latest list. Ends when the
   * signal aborts, or when this handle or the store closes.
   */
  watch(opts?: EndlessOptions): AsyncIterableIterator<readonly Instance<M>[]>;
}

/** The dependencies of a service handle. */
export interface ServiceParts {
  readonly view: ServiceView;
  readonly presence: Presence;
  readonly clock: RecipeClock;
  readonly balancer: Balancer;
  readonly panicThreshold: number;
  readonly maxStaleMs: number;
  readonly resilience: Resilience;
  readonly meters?: NamedMeters;
  readonly logger: Logger | undefined;
  /** Called when the handle closes. */
  readonly release: () => void;
}

/** Outlier ejection needs at least this many instances. */
const ejectionInstancesMin = 2;
/** How many `exclude` lists a handle remembers the remaining instances for. */
const exclusionsMax = 16;
/** The text of frozen `exclude` lists that were checked, so that the list of open breakers is read only once. */
const exclusionKeys = new WeakMap<readonly string[], string>();

/** One handle on a service. */
export class PickedService<M> implements Service<M>, Callable<M> {
  readonly #parts: ServiceParts;
  readonly #outliers: Outliers;
  readonly #failed = new WeakSet<object>();
  readonly #selector: Selector;
  readonly #caller: Caller<M>;
  readonly #unlisten: () => void;
  readonly #over = new AbortController();
  readonly #exclusionsOf = perList(() => new Map<string, readonly Instance[]>());
  #selection: Selection = { instances: [], panic: false, untilMs: -Infinity };
  /** The selection for which ejections were last counted. An ejection replaces it, so the limit was reached. */
  #ejectionsFullIn: Selection | undefined;
  /** Shared by the calls of `ready`, so that one that gives up leaves nothing behind. */
  #ready: Promise<void> | undefined;

  constructor(parts: ServiceParts) {
    this.#parts = parts;
    this.#outliers = new Outliers((id) => this.incarnationOf(id));
    this.#selector = new Selector(parts.panicThreshold);
    this.#caller = new Caller(this, parts.resilience, parts.meters);
    this.#unlisten = parts.view.listen(() => this.#changed());
  }

  get name(): string {
    return this.#parts.view.name;
  }

  get clock(): RecipeClock {
    return this.#parts.clock;
  }

  get instances(): readonly Instance<M>[] {
    return this.#parts.view.known.map(({ instance }) => instance as Instance<M>);
  }

  incarnationOf(id: string): number | undefined {
    return this.#parts.view.incarnationOf(id);
  }

  get staleMs(): number {
    return this.#parts.presence.staleMs(this.#parts.clock.now());
  }

  async ready(opts?: CallOptions): Promise<void> {
    if (isClosed(this.#parts.view.kv)) await nextTurn(this.#parts.view.kv);
    const call = new Call(callOptions(opts), this.#parts.clock);
    this.#assertOpen();
    this.#ready ??= beforeAbort(this.#over.signal, this.#parts.view.ready()).finally(() => (this.#ready = undefined));
    await call.wait(this.#ready);
    this.#assertOpen();
  }

  known(): Promise<void> {
    return this.#parts.view.usable();
  }

  pick(opts?: PickOptions): Pick<M> {
    if (opts !== undefined) checkPick(opts);
    const { clock, balancer, maxStaleMs } = this.#parts;
    const now = clock.now();
    if (this.#closed) this.#assertOpen();
    if (now >= this.#selection.untilMs) this.#select(now);
    const { instances, panic } = this.#selection;
    const exclude = opts?.exclude;
    const wanted = exclude?.length ? this.#without(instances, exclude) : instances;
    if (maxStaleMs !== Infinity && this.staleMs > maxStaleMs)
      throw this.#none(`has a stale view: no contact with the cluster within maxStaleMs (${maxStaleMs} ms)`);
    const found = wanted.length === 0 ? undefined : balancer.choose(wanted, opts ?? {});
    if (found === undefined)
      throw this.#none(`has no instance available (${this.#parts.view.known.length} registered)`);
    balancer.began?.(found);
    return new Picked(this, found as Instance<M>, panic, now);
  }

  /** Records the outcome of a pick. */
  ended(instance: Instance<M>, ok: boolean | undefined, latencyMs: number): void {
    try {
      this.#parts.balancer.ended?.(instance, { ok, latencyMs });
    } catch (error) {
      // A balancer's error must not make a completed call look failed, or the call could be repeated.
      report(this.#parts.logger, `the balancer of the service '${this.name}' failed`, error);
    }
    if (ok === undefined) return;
    const isNews = ok ? this.#failed.delete(instance) : !this.#failed.has(instance) && this.#failed.add(instance);
    if (isNews && this.incarnationOf(instance.id) === undefined) this.#changed();
    const now = this.clock.now();
    if (this.#outliers.report(instance.id, ok, now, () => this.#mayEject(now))) this.#changed();
  }

  async call<R>(
    fn: (instance: Instance<M>, ctx: CallAttempt) => PromiseLike<R> | R,
    opts?: CallServiceOptions<R>,
  ): Promise<R> {
    if (isClosed(this.#parts.view.kv)) await nextTurn(this.#parts.view.kv);
    checkFunction(fn);
    const checked = callOptions(opts, ['idempotent', 'hashKey', 'fallback']);
    checkFlag(checked.idempotent, 'idempotent');
    checkHashKey(checked.hashKey);
    if (checked.fallback !== undefined) checkFunction(checked.fallback, 'fallback');
    return this.#caller.call(fn, checked);
  }

  watch(opts?: EndlessOptions): AsyncIterableIterator<readonly Instance<M>[]> {
    return endless(this.#parts.view.kv, opts, (signal) => this.#states(signal), { also: this.#over.signal });
  }

  async *#states(signal: AbortSignal): AsyncGenerator<readonly Instance<M>[], undefined> {
    const { view } = this.#parts;
    let changed = true;
    try {
      await beforeAbort(signal, view.usable());
    } catch (error) {
      if (isForbidden(error)) throw error;
      // The peer has failed before it had a list. A watch still lasts until it is closed.
      changed = false;
    }
    let wake: () => void = () => undefined;
    const notify = () => {
      changed = true;
      wake();
    };
    const ends = [view.listen(notify), onceAborted(signal, notify)];
    try {
      while (!signal.aborted && !this.#closed) {
        if (changed) {
          changed = false;
          yield this.instances;
        } else await new Promise<void>((resolve) => (wake = resolve));
      }
    } finally {
      for (const end of ends) end();
    }
    return undefined;
  }

  close(): Promise<void> {
    if (!this.#over.signal.aborted) {
      this.#over.abort();
      this.#unlisten();
      this.#parts.release();
    }
    return Promise.resolve();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  get #closed(): boolean {
    return this.#over.signal.aborted || this.#parts.view.closed;
  }

  #assertOpen(): void {
    if (this.#closed)
      throw new CoterieError('ERR_CLOSED', {
        message: `the handle of service '${this.name}', or its store, is closed`,
      });
  }

  #changed(): void {
    this.#selection = { ...this.#selection, untilMs: -Infinity };
    this.#caller.breakers.changed();
  }

  /** The same array each time: an open breaker excludes its instance from every call, and balancers cache by list. */
  #without(instances: readonly Instance[], exclude: readonly string[]): readonly Instance[] {
    const lists = this.#exclusionsOf(instances);
    const key = exclusionKeys.get(exclude) ?? JSON.stringify(exclude);
    if (Object.isFrozen(exclude)) exclusionKeys.set(exclude, key);
    const list = lists.get(key) ?? unchanging(except(instances, new Set(exclude)));
    lists.delete(key);
    if (lists.size >= exclusionsMax) lists.delete(lists.keys().next().value!);
    lists.set(key, list);
    return list;
  }

  #select(now: number): void {
    const { view } = this.#parts;
    this.#outliers.prune();
    const pool = { known: view.known, expired: view.expired.values(), outliers: this.#outliers, failed: this.#failed };
    this.#selection = this.#selector.select(pool, now);
    unchanging(this.#selection.instances);
  }

  /** At most half of the instances may be ejected at a time. */
  #mayEject(now: number): boolean {
    if (this.#ejectionsFullIn === this.#selection && now < this.#selection.untilMs) return false;
    this.#ejectionsFullIn = this.#selection;
    const all = this.instances.filter(({ status }) => status === 'passing' || status === 'warning');
    const out = all.filter(({ id }) => this.#outliers.untilMs(id) > now).length;
    return all.length >= ejectionInstancesMin && out + 1 <= all.length / 2;
  }

  #none(why: string): CoterieError {
    return new CoterieError('ERR_NO_INSTANCE', { message: `service '${this.name}' ${why}`, outcome: 'not-applied' });
  }
}

const except = (instances: readonly Instance[], ids: ReadonlySet<string>): readonly Instance[] =>
  instances.filter(({ id }) => !ids.has(id));

/** Waits for `work`, or until the signal aborts. */
async function beforeAbort(signal: AbortSignal, work: Promise<void>): Promise<void> {
  if (signal.aborted) return;
  let unlisten: (() => void) | undefined;
  const aborted = new Promise<void>((resolve) => (unlisten = onceAborted(signal, resolve)));
  await Promise.race([work, aborted]).finally(() => unlisten?.());
}

/** Runs for every request, so it must be cheap. @throws CoterieError ERR_INVALID_ARGUMENT */
function checkPick(opts: PickOptions): void {
  const { hashKey, exclude } = optionsOf(opts, ['hashKey', 'exclude']);
  checkHashKey(hashKey);
  if (exclude === undefined || exclusionKeys.has(exclude)) return;
  if (!(Array.isArray(exclude) && exclude.every((id) => typeof id === 'string')))
    throw invalidWrite('exclude', 'must be an array of ids');
}

function checkHashKey(hashKey: unknown): void {
  if (hashKey !== undefined && typeof hashKey !== 'string') throw invalidWrite('hashKey', 'must be a string');
}

/** Receives the outcome of a pick. */
interface Picker<M> {
  readonly clock: RecipeClock;
  ended(instance: Instance<M>, ok: boolean | undefined, latencyMs: number): void;
}

class Picked<M> implements Pick<M> {
  readonly instance: Instance<M>;
  readonly panic: boolean;
  readonly #service: Picker<M>;
  readonly #sinceMs: number;
  #done = false;

  constructor(service: Picker<M>, instance: Instance<M>, panic: boolean, sinceMs: number) {
    this.#service = service;
    this.instance = instance;
    this.panic = panic;
    this.#sinceMs = sinceMs;
  }

  done(outcome: { ok: boolean; latencyMs?: number | undefined }): void {
    const { ok, latencyMs } = optionsOf(outcome, ['ok', 'latencyMs']);
    if (typeof ok !== 'boolean') throw invalidWrite('ok', 'must be true or false');
    if (latencyMs !== undefined) checkDuration(latencyMs, 'latencyMs');
    this.#end(ok, latencyMs);
  }

  [Symbol.dispose](): void {
    this.#end(undefined, undefined);
  }

  #end(ok: boolean | undefined, latencyMs: number | undefined): void {
    if (this.#done) return;
    this.#done = true;
    this.#service.ended(this.instance, ok, latencyMs ?? this.#service.clock.now() - this.#sinceMs);
  }
}
