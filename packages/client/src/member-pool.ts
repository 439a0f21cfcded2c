import { fromPlainError, hasCode, invariant, type CoterieError } from '@coterie/errors';
import type { CallControl, EngineStream } from '@coterie/kv';
import type { Deadlines, MemberReport } from '@coterie/session';
import { inRootContext } from '@coterie/system';
import { AwaitedAnswers } from './awaited-answers.js';
import { closedError } from './call-errors.js';
import { ClusterHistory } from './cluster-history.js';
import { hasStopped, readReport, rolledBack } from './member-reports.js';
import { IdleRefresh } from './idle-refresh.js';
import { MemberFinder } from './member-finder.js';
import { ResponseTimeout } from './response-timeout.js';
import type { ClientPorts, FoundMember, MemberLink } from './ports.js';
import { poolTimer } from './pool-timer.js';
import { tickMs, LivenessProbe } from './liveness-probe.js';

/** The pool's addresses and timeouts, in ms. */
export interface PoolOptions {
  readonly urls: readonly string[];
  readonly requestTimeoutMs: number;
  /** An idle connection is closed after this time, until the next call. */
  readonly idleTimeoutMs: number;
  /** The ports close a connection that is silent for this long. Default 1,000. */
  readonly keepAliveMs?: number;
}

/** After this long without a leader, the client switches to a member that has one. */
const leaderlessMs = 500;
/** The grace period of a replaced connection. It is longer while answers are pending there. */
const graceMs = 1_000;
/** The minimum time between two attempts to replace a silent member. Up to 50 % of jitter is added. */
const switchCooldownMs = 1_000;
/** The delay before switching to the leader. A short-lived process lets a follower forward its writes instead. */
const leaderSwitchDelayMs = 200;
const leaderRetryMsMax = 30_000;
/** How often the member is asked for its revision, from which a watch starts if its first request is lost. */
const revisionRefreshMs = 1_000;

/** What a connection is needed for: a pending call, or a watch that may stay silent. */
export type Use = 'call' | 'watch';

/** Keeps one connection to the cluster: to the leader if it is reachable, otherwise to a member that has a leader. */
export class MemberPool {
  readonly history: ClusterHistory;
  readonly #ports: ClientPorts;
  readonly #options: PoolOptions;
  readonly #deadlines: Deadlines;
  readonly #finder: MemberFinder;
  readonly #idleRefresh: IdleRefresh;
  /** The connection in use, and earlier ones that still deliver answers. */
  readonly #open = new Set<MemberLink>();
  readonly #listeners = new Set<(link: MemberLink | undefined) => void>();
  readonly #leaderListeners = new Set<() => void>();
  readonly #ending = new AbortController();
  readonly #responseTimeout: ResponseTimeout;
  readonly #awaited = new AwaitedAnswers();
  /** Connections to members that know no leader, each with the first report that said so. */
  readonly #leaderless = new WeakMap<MemberLink, MemberReport>();
  #link: MemberLink | undefined;
  #report: MemberReport | undefined;
  #leaderlessSinceMs: number | undefined;
  #seeking = false;
  #holding: () => boolean = () => false;
  #waiting: (() => void)[] = [];
  #calls = 0;
  #watches = 0;
  #usedMs: number;
  #probe: LivenessProbe | undefined;
  #cooldownUntilMs = 0;
  #refreshAtMs = 0;
  readonly #tickEvery: (ms: number) => void;

  constructor(ports: ClientPorts, options: PoolOptions, deadlines: Deadlines) {
    this.#ports = ports;
    this.#options = options;
    this.#deadlines = deadlines;
    this.#usedMs = ports.clock.now();
    this.#tickEvery = poolTimer(ports.clock, () => this.#tick());
    this.#responseTimeout = new ResponseTimeout(ports.clock, options.keepAliveMs ?? 1_000);
    this.history = new ClusterHistory(ports.clock);
    this.#finder = new MemberFinder(ports, options.urls, this.history, {
      signal: this.#ending.signal,
      pause: (ms) => this.#pause(ms),
    });
    this.#idleRefresh = new IdleRefresh(ports, this.#finder, options.idleTimeoutMs);
  }

  /** The current connection, if any. */
  get current(): MemberLink | undefined {
    return this.#link;
  }

  /** The connected member's latest status report. */
  get report(): MemberReport | undefined {
    return this.#report;
  }

  /** Why the connected member refuses all writes, if it does. */
  get refusal(): CoterieError | undefined {
    const plain = this.#link?.member === this.#report?.name ? this.#report?.refusal : undefined;
    return plain && fromPlainError({ ...plain, outcome: 'not-applied' });
  }

  /** Why the client has no connection. Undefined if it has one. */
  get outage(): CoterieError | undefined {
    return this.#link === undefined ? this.#finder.whyNone() : undefined;
  }

  /** See {@link MemberFinder.redials}. */
  get redials(): number {
    return this.#finder.redials;
  }

  get seeking(): boolean {
    return this.#seeking;
  }

  get closed(): boolean {
    return this.#ending.signal.aborted;
  }

  /** Calls the listener with each new connection, and with `undefined` when it is lost. */
  listen(listener: (link: MemberLink | undefined) => void): void {
    this.#listeners.add(listener);
  }

  /** Calls the listener when the connected member reports a new leader. */
  onLeader(listener: () => void): void {
    this.#leaderListeners.add(listener);
  }

  /** Keeps a connection open while this returns true, even without calls or watches. */
  holdWhile(holding: () => boolean): void {
    this.#holding = holding;
  }

  /** Marks the connection as in use until `leave`. */
  enter(use: Use): void {
    if (use === 'call') this.#calls++;
    else this.#watches++;
    if (this.#link !== undefined && this.#probe!.wake()) this.#tickEvery(tickMs);
  }

  leave(use: Use): void {
    if (use === 'call') this.#calls--;
    else this.#watches--;
    this.#usedMs = this.#ports.clock.now();
  }

  /** Registers a pending answer. Call the returned function when it arrives or the caller gives up. */
  awaiting(link: MemberLink): () => void {
    return this.#awaited.begin(link);
  }

  /**
   * Returns the current connection, or waits for one.
   * @throws CoterieError ERR_NO_LEADER with each member's failure, ERR_UNAUTHENTICATED, ERR_ABORTED, ERR_CLOSED
   */
  async link(what: string, control: CallControl): Promise<MemberLink> {
    this.#usedMs = this.#ports.clock.now();
    if (this.#link !== undefined) return this.#link;
    if (this.closed) throw closedError();
    this.#seek();
    try {
      return await this.#deadlines.run<MemberLink>(what, control, this.#options.requestTimeoutMs, (resolve, reject) => {
        const check = (): void => {
          if (this.#link !== undefined) resolve(this.#link);
          else if (this.closed) reject(closedError());
          else if (this.#finder.refusedByAll) reject(this.#finder.whyNone());
          else this.#waiting.push(check);
        };
        this.#waiting.push(check);
        return () => (this.#waiting = this.#waiting.filter((each) => each !== check));
      });
    } catch (error) {
      throw hasCode(error, 'ERR_TIMEOUT') ? this.#finder.whyNone(error) : error;
    }
  }

  /** Drops the connection to a member that no longer serves clients. */
  distrust(link: MemberLink): void {
    if (this.#link !== link) return;
    this.#finder.failed(link.url);
    link.close();
    this.#lost(link);
  }

  get #used(): boolean {
    return this.#calls + this.#watches > 0 || this.#holding();
  }

  close(): void {
    if (this.closed) return;
    this.#ending.abort();
    this.#tickEvery(0);
    this.#idleRefresh.stop();
    this.#link?.close();
    this.#lost(this.#link);
    this.#wake();
  }

  // ----------------------------------------------------------------------------------------------------------- seeking

  /** Dials until there is a connection, or all members have refused the client. */
  #seek(): void {
    if (this.#seeking || this.closed) return;
    this.#seeking = true;
    this.#idleRefresh.stop();
    void inRootContext(() => this.#seekOn());
  }

  async #seekOn(): Promise<void> {
    this.history.searching(true);
    while (this.#link === undefined && !this.closed) {
      const found = await this.#finder.search();
      if (found === undefined) {
        this.history.searching(false);
        this.#wake();
        break;
      }
      this.#use(found);
    }
    // At once, because the next microtask may report that this connection is lost, and must start another search.
    this.#seeking = false;
  }

  // ------------------------------------------------------------------------------------------------------------- using

  #use({ link, report }: FoundMember): void {
    // The client may have learnt or changed its history while this member was being dialled.
    const usable = !this.closed && (report === undefined || this.#finder.whyUnusable(report) === undefined);
    if (usable && report !== undefined && this.history.differs(report)) this.#changeHistory(report);
    if (!usable || this.closed) {
      link.close();
      return;
    }
    if (report !== undefined) this.history.note(report);
    const before = this.#link;
    this.#link = link;
    this.#open.add(link);
    this.#leaderlessSinceMs = undefined;
    this.#refreshAtMs = this.#ports.clock.now() + revisionRefreshMs;
    this.#probe = new LivenessProbe(this.#ports.clock, link, this.#responseTimeout, link.url === this.#ports.home);
    this.#ports.logger.debug({ member: link.member, url: link.url }, 'connected');
    this.#tickEvery(tickMs);
    void link.closed.then(() => {
      this.#open.delete(link);
      this.#lost(link);
    });
    void this.#follow(link, this.#probe);
    this.#wake();
    for (const listener of this.#listeners) listener(link);
    if (before !== undefined) void this.#leave(before);
  }

  /** Closes all connections first, so that no answer from the old history arrives afterwards. */
  #changeHistory(report: MemberReport, sameUid = false): void {
    this.#link = undefined;
    for (const link of this.#open) link.close();
    this.#open.clear();
    for (const listener of this.#listeners) listener(undefined);
    this.#report = report;
    // A listener may issue calls, which must not start a search for another member.
    const seeking = this.#seeking;
    this.#seeking = true;
    try {
      const why = this.#finder.whyUnusable(report);
      invariant(why === undefined, 'a client moves only to a successor of its cluster', { why });
      this.history.adopt(report, sameUid);
    } catch (error) {
      this.#ports.logger.error({ warning: 'STOPPED', error: String(error) }, 'the client has stopped');
      this.close();
    }
    this.#seeking = seeking;
  }

  async #leave(link: MemberLink): Promise<void> {
    const since = this.#leaderless.get(link);
    await this.#pause(graceMs);
    // Without a leader, the pending answers may never arrive. A later election has its own grace period.
    if (since !== undefined && this.#leaderless.get(link) === since) link.close();
    else this.#awaited.leave(link);
  }

  #lost(link: MemberLink | undefined): void {
    if (link === undefined || this.#link !== link) return;
    this.#link = undefined;
    this.#ports.logger.debug({ member: link.member, url: link.url }, 'connection lost');
    for (const listener of this.#listeners) listener(undefined);
    if (this.#used || this.#waiting.length > 0) this.#seek();
    else if (!this.closed) {
      this.history.searching(false);
      this.#tickEvery(0);
      this.#idleRefresh.start();
    }
  }

  async #follow(link: MemberLink, probe: LivenessProbe): Promise<void> {
    let stream: EngineStream<MemberReport> | undefined;
    try {
      // This throws if the connection was lost after the dial.
      stream = link.engine.news(null);
      for (;;) {
        const report = (await stream.next())?.at(-1);
        if (report === undefined) return;
        if (report.leader !== undefined) this.#leaderless.delete(link);
        else if (!this.#leaderless.has(link)) this.#leaderless.set(link, report);
        if (this.#link !== link) {
          if (report.leader === undefined) void this.#leave(link);
          continue;
        }
        // A peer that gave up its membership may join another history. A new connection finds out.
        if (this.#finder.refuseIfTooOld(link.url, report) || this.history.differs(report)) {
          this.distrust(link);
          return;
        }
        this.history.adopt(report);
        this.#finder.learn(report, link.url);
        this.#finder.warnOfSecondCluster(report);
        probe.answered();
        const before = this.#report?.leader;
        this.#report = report;
        if (report.leader !== undefined && report.leader !== before)
          for (const listener of this.#leaderListeners) listener();
        this.#leaderlessSinceMs =
          report.leader === undefined ? (this.#leaderlessSinceMs ?? this.#ports.clock.now()) : undefined;
        if (report.leader === undefined && probe.wake()) this.#tickEvery(tickMs);
        if (hasStopped(report)) this.distrust(link);
        else if (report.state === 'rebuilding') void this.#switchFromLeaderless(link);
        else if (report.leader !== undefined && !this.#finder.isBest(link, report.leader))
          void this.#moveSoon(link, report);
      }
    } catch (error) {
      // Normally the connection is lost, which `link.closed` reports.
      if (!this.closed) this.#ports.logger.debug({ error: String(error) }, "the member's status stream has failed");
    } finally {
      stream?.close();
    }
  }

  /** Keeps trying until the next report, because a follower may lag. */
  async #moveSoon(from: MemberLink, report: MemberReport): Promise<void> {
    for (let ms = leaderSwitchDelayMs; ; ms = Math.min(4 * ms, leaderRetryMsMax)) {
      await this.#pause(ms);
      if (this.closed || this.#link !== from || this.#report !== report) return;
      this.#moveTo(report.leader!);
    }
  }

  /** Switches to the leader, or to the client's home, if it is reachable. */
  #moveTo(leader: string): void {
    const url = this.#finder.bestAddress(leader);
    if (url === undefined || !this.#finder.isWorthTrying(url)) return;
    void this.#finder.dial(url, this.#ending.signal, 'refresh').then((found) => {
      if (found === undefined) return;
      const { link, report } = found;
      const fits = !this.history.differs(report!) && (url !== this.#ports.home || report!.state === 'ready');
      const better = this.#finder.isBest(link, leader) && this.#link && !this.#finder.isBest(this.#link, leader);
      if (fits && better === true) this.#use(found);
      else link.close();
    });
  }

  #tick(): void {
    const now = this.#ports.clock.now();
    const link = this.#link;
    if (link === undefined) return;
    if (now >= this.#refreshAtMs) {
      this.#refreshAtMs = now + revisionRefreshMs;
      this.#refresh(link).catch(() => undefined);
    }
    if (!this.#used && now - this.#usedMs >= this.#options.idleTimeoutMs) {
      link.close();
      this.#lost(link);
    } else if (this.#leaderlessSinceMs !== undefined && now - this.#leaderlessSinceMs >= leaderlessMs) {
      this.#leaderlessSinceMs = now;
      void this.#switchFromLeaderless(link);
    } else {
      this.#probe?.tick(this.#calls > 0);
      if (this.#calls === 0 && this.#leaderlessSinceMs === undefined) this.#tickEvery(this.#probe!.rest());
      if (this.#probe?.silent === true && now >= this.#cooldownUntilMs) void this.#switchFromSilent(link, this.#probe);
    }
  }

  async #refresh(link: MemberLink): Promise<void> {
    const report = await readReport(link, this.#ending.signal);
    if (this.#link === link) this.history.note(report);
    const older = await rolledBack(this.history, link, report, this.#ending.signal);
    if (older !== undefined) this.rolledBack(link, older);
  }

  /** Treats a cluster that has lost acknowledged writes as replaced. */
  rolledBack(link: MemberLink, report = this.#report): void {
    if (this.#link === link && report !== undefined) this.#changeHistory(report, true);
  }

  /**
   * Switches to another member if that one answers first. The silent member may only be slow, so its circuit breaker is
   * unchanged. Switching does not help when all members are slow, hence the cooldown.
   */
  async #switchFromSilent(silent: MemberLink, probe: LivenessProbe): Promise<void> {
    this.#cooldownUntilMs = this.#ports.clock.now() + switchCooldownMs * (1 + this.#ports.random() / 2);
    const found = await this.#finder.first(this.#finder.candidates().filter((url) => url !== silent.url));
    if (found === undefined) return;
    if (this.#link !== silent || !probe.silent) {
      found.link.close();
      return;
    }
    this.#ports.logger.debug(
      { member: silent.member, url: silent.url },
      'the member is not responding; switching to another one',
    );
    this.#responseTimeout.lost();
    this.#use(found);
    // Pending reads are retried immediately. Writes have sequence numbers, so a duplicate is applied only once.
    silent.close();
  }

  /**
   * Looks for a member that has a leader: this one may be partitioned from the others. Its own address is dialled too,
   * because a load balancer may route a new connection to another member. Any member is better than one that is
   * rebuilding.
   */
  async #switchFromLeaderless(from: MemberLink): Promise<void> {
    for (const url of this.#finder.candidates(from.url)) {
      const found = await this.#finder.first([url], 'compare');
      const stranded = this.#link === from && this.#leaderless.has(from);
      const better = this.#report?.state === 'rebuilding' && found?.report?.state !== 'rebuilding';
      if (stranded && found !== undefined && (better || found.report?.leader !== undefined)) {
        this.#use(found);
        return;
      }
      found?.link.close();
      if (!stranded) return;
    }
  }

  // ----------------------------------------------------------------------------------------------------------- waiting

  #wake(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const check of waiting) check();
  }

  #pause(ms: number): Promise<void> {
    return this.#deadlines.pause(ms, this.#ending.signal);
  }
}
