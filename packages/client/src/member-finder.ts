import { CoterieError, describeThrown, fromPlainError } from '@coterie/errors';
import { onceAborted } from '@coterie/kv';
import type { MemberReport } from '@coterie/session';
import { backoffDelay } from '@coterie/system';
import { AddressBook } from './address-book.js';
import type { ClusterHistory } from './cluster-history.js';
import { readReport, whyTooOld } from './member-reports.js';
import type { ClientPorts, FoundMember, MemberLink } from './ports.js';
import { maySucceed, ReplacementCheck } from './replacement-check.js';

/** While a dial is under way, the next member is dialled after this many ms. */
const staggerMs = 250;
/** How many addresses beyond the preferred ones a client tries while it still has a connection, or needs none. */
const sampleSize = 4;
/** An address that has failed is avoided for a random time, up to a bound that doubles within this range. */
const backoffMs = { first: 50, max: 2_000 };
/** The most addresses whose failures an error message lists. */
const faultsNamed = 9;

/** The lifetime of the pool that a finder dials for. */
export interface FinderScope {
  readonly signal: AbortSignal;
  /** Resolves after this many ms, or when the signal fires. */
  pause(ms: number): Promise<void>;
}

/**
 * What a dial is for. `use` waits for the member's report only if the client follows a history or the address has
 * a refusal, so that the first connection saves a round trip. `compare` always waits for it. `refresh` also refuses
 * any other history.
 */
export type Purpose = 'use' | 'compare' | 'refresh';

/** Dials members, and remembers for each address whether and why it failed. */
export class MemberFinder {
  /** How often a search had to start over because no address answered. */
  redials = 0;
  readonly #ports: ClientPorts;
  readonly #addresses: AddressBook;
  readonly #replacement: ReplacementCheck;
  readonly #history: ClusterHistory;
  readonly #scope: FinderScope;
  /** The circuit breakers of the addresses whose latest attempts have failed. */
  readonly #breakers = new Map<string, { readonly failures: number; readonly untilMs: number }>();
  readonly #faults = new Map<string, string>();
  /** Failures of the latest dials that a retry cannot fix, such as a wrong secret. */
  readonly #refusals = new Map<string, CoterieError>();
  /** The history in which the client last warned of a second cluster. */
  #warnedEpoch: number | undefined;

  constructor(ports: ClientPorts, urls: readonly string[], history: ClusterHistory, scope: FinderScope) {
    this.#ports = ports;
    this.#addresses = new AddressBook(urls, ports.mayFollow);
    this.#replacement = new ReplacementCheck(ports, this.#addresses, history);
    this.#history = history;
    this.#scope = scope;
    history.onReplaced(() => this.#addresses.reset());
  }

  /** False while any member is merely down: it might accept this client. */
  get refusedByAll(): boolean {
    return this.#addresses.expected.every((url) => this.#refusals.has(url));
  }

  /** The error for a call that got no connection. */
  whyNone(cause?: unknown): CoterieError {
    const { expected, all } = this.#addresses;
    // A former member's address may belong to anything by now, so its refusal says nothing about this client.
    const refused = [...this.#refusals].find(([url]) => expected.includes(url));
    if (refused !== undefined) return refused[1];
    const failed = [...new Set([...expected, ...all])].filter((url) => this.#faults.has(url));
    const why = failed.slice(0, faultsNamed).map((url) => `${url}: ${this.#faults.get(url)}`);
    if (failed.length > faultsNamed) why.push(`and ${failed.length - faultsNamed} more`);
    if (why.length === 0) why.push(`Still dialling ${expected.slice(0, faultsNamed).join(', ')}`);
    const ofHome = this.#ports.home === undefined ? {} : { reason: 'no-shared-peer' };
    return new CoterieError('ERR_NO_LEADER', { message: `no member answers. ${why.join('; ')}`, cause, ...ofHome });
  }

  /** Why the client must not use this member, however long its own cluster is down. Undefined if it may. */
  whyUnusable(report: MemberReport): string | undefined {
    const history = this.#history;
    const unusable = history.whyUnusable(report);
    if (unusable !== undefined || !history.differs(report)) return unusable;
    if (maySucceed(this.#addresses, report)) return undefined;
    return (
      `it belongs to another cluster (uid ${report.history?.uid}) that was bootstrapped again, not restored or recovered. ` +
      "Start the members of this client's cluster, or restart the client to use the other one"
    );
  }

  /** Records the addresses in the report of a member of the current history, which answered at `via`. */
  learn(report: MemberReport, via: string): void {
    this.#history.note(report);
    this.#addresses.learn(report, via);
    const known = new Set(this.#addresses.all);
    for (const byUrl of [this.#breakers, this.#faults, this.#refusals])
      for (const url of byUrl.keys()) if (!known.has(url)) byUrl.delete(url);
  }

  /**
   * A few addresses that are worth a try now: the preferred ones, then a sample of the others.
   *
   * @param last an address to put at the end of its group
   */
  candidates(last?: string): readonly string[] {
    const { preferred, others } = this.#addresses.groups(this.#ports.random());
    const usable = (urls: readonly string[]): readonly string[] =>
      urls.filter((url) => this.isWorthTrying(url)).sort((a, b) => Number(a === last) - Number(b === last));
    // Addresses that have failed go last, so that successive samples cover all of them.
    const byAge = [...others].sort((a, b) => this.#nextTryMs(a) - this.#nextTryMs(b));
    return [...usable(preferred), ...usable(byAge).slice(0, sampleSize)];
  }

  /**
   * Dials until a member answers. The two groups of addresses are dialled independently, so that dozens of unreachable
   * advertised addresses never delay the next try of a load balancer.
   *
   * @returns undefined if all members refuse this client, or the scope has ended
   */
  search(): Promise<FoundMember | undefined> {
    const end = new AbortController();
    const signal = eitherSignal(end.signal, this.#scope.signal);
    const untried = new Set<'preferred' | 'others'>(['preferred', 'others']);
    let othersStarted = false;
    return new Promise((resolve) => {
      const finish = (found: FoundMember | undefined): void => {
        if (end.signal.aborted) found?.link.close();
        else resolve(found);
        end.abort();
      };
      const startOthers = (): void => {
        if (!othersStarted) void dialGroup('others');
      };
      const dialGroup = async (group: 'preferred' | 'others'): Promise<void> => {
        othersStarted ||= group === 'others';
        while (!signal.aborted) {
          const urls = this.#addresses.groups(this.#ports.random())[group];
          const due = urls.filter((url) => this.isWorthTrying(url));
          const found = await this.first(due, 'use', signal);
          untried.delete(group);
          if (found !== undefined || (untried.size === 0 && this.refusedByAll)) {
            finish(found);
            return;
          }
          startOthers();
          await this.#scope.pause(this.#msUntilNextTry(urls));
          if (untried.size === 0 && !end.signal.aborted) this.redials++;
        }
        finish(undefined);
      };
      void dialGroup('preferred');
      if (this.#addresses.groups(0).others.length > 0) void this.#scope.pause(staggerMs).then(startOthers);
      else othersStarted = untried.delete('others');
    });
  }

  /** Only the operator knows which cluster is the right one: the older may have accepted writes since the restore. */
  warnOfSecondCluster({ name, outsiders }: MemberReport): void {
    if (outsiders === undefined || this.#warnedEpoch === this.#history.epoch) return;
    this.#warnedEpoch = this.#history.epoch;
    this.#ports.logger.warn(
      { warning: 'FAULT', member: name, others: outsiders },
      'two clusters have this cluster id, and other clients may be using the other one: stop the members of one of them',
    );
  }

  isWorthTrying(url: string): boolean {
    return this.#ports.clock.now() >= (this.#breakers.get(url)?.untilMs ?? -Infinity);
  }

  /** Where the client would rather be connected: at home if it has one, otherwise to the leader. */
  bestAddress(leader: string): string | undefined {
    return this.#ports.home ?? this.#addresses.addressOf(leader);
  }

  isBest(link: MemberLink, leader: string): boolean {
    return this.#ports.home === undefined ? link.member === leader : link.url === this.#ports.home;
  }

  /** Backs off from this address. */
  failed(url: string): void {
    const failures = this.#breakers.get(url)?.failures ?? 0;
    const waitMs = this.#ports.random() * backoffDelay(backoffMs.first, backoffMs.max, failures);
    this.#breakers.set(url, { failures: failures + 1, untilMs: this.#ports.clock.now() + waitMs });
  }

  /** Checks a member whose dial did not wait for its report. @returns whether it was refused */
  refuseIfTooOld(url: string, report: MemberReport): boolean {
    const refusal = whyTooOld(report);
    if (refusal !== undefined) this.#refusals.set(url, refusal);
    return refusal !== undefined;
  }

  /** The member that answers first. The next address is dialled when a dial is slow, and at once when one fails. */
  first(
    urls: readonly string[],
    purpose: Purpose = 'use',
    until = this.#scope.signal,
  ): Promise<FoundMember | undefined> {
    if (urls.length === 0) return Promise.resolve(undefined);
    const abort = new AbortController();
    const signal = eitherSignal(abort.signal, until);
    return new Promise((resolve) => {
      let left = urls.length;
      let next = 0;
      const more = (): void => {
        const url = urls[next++];
        if (url === undefined || abort.signal.aborted) return;
        const begun = next;
        void this.#scope.pause(staggerMs).then(() => begun === next && more());
        void this.dial(url, signal, purpose).then((found) => {
          left--;
          if (abort.signal.aborted) found?.link.close();
          else if (found !== undefined || left === 0) {
            resolve(found);
            abort.abort();
          } else if (begun === next) more();
        });
      };
      more();
    });
  }

  /**
   * @returns undefined if the dial failed, or the member must not be used. If the address leads to another cluster, the
   *   result may be a member of the client's own cluster at any address.
   */
  async dial(url: string, signal: AbortSignal, purpose: Purpose = 'use'): Promise<FoundMember | undefined> {
    let link: MemberLink | undefined;
    let tooOld: CoterieError | undefined;
    try {
      signal.throwIfAborted();
      link = await this.#ports.dial(url, signal);
      const needsReport = purpose !== 'use' || this.#history.known || this.#refusals.has(url);
      const report = needsReport ? await readReport(link, signal) : undefined;
      tooOld = report && whyTooOld(report);
      if (tooOld !== undefined) throw tooOld;
      if (report?.refusal?.fields['isOnlyCopy'] === true) throw fromPlainError(report.refusal);
      if (report !== undefined && this.#history.differs(report)) {
        const unusable = this.whyUnusable(report);
        if (unusable !== undefined || purpose === 'refresh')
          throw new Error(unusable ?? 'it belongs to another cluster');
        const own = await this.#replacement.check(url, report, signal);
        if (own !== undefined) {
          link.close();
          this.failed(url);
          return own;
        }
      }
      for (const byUrl of [this.#breakers, this.#faults, this.#refusals]) byUrl.delete(url);
      this.#addresses.answered(url, link.member);
      return { link, report };
    } catch (error) {
      link?.close();
      if (signal.aborted) return undefined;
      this.failed(url);
      this.#faults.set(url, error instanceof Error ? error.message : describeThrown(error));
      const refusal = tooOld ?? this.#ports.lasting(error, url);
      if (refusal === undefined) this.#refusals.delete(url);
      else this.#refusals.set(url, refusal);
      return undefined;
    }
  }

  #msUntilNextTry(urls: readonly string[]): number {
    if (urls.length === 0) return staggerMs;
    return Math.max(5, Math.min(...urls.map((url) => this.#nextTryMs(url))) - this.#ports.clock.now());
  }

  #nextTryMs(url: string): number {
    return this.#breakers.get(url)?.untilMs ?? 0;
  }
}

/**
 * Aborts with the first of two signals. `attempt` must abort later, which releases the subscription to `lasting`.
 * In Node.js 20, `AbortSignal.any` leaves an entry in each source for as long as that source lives.
 */
function eitherSignal(attempt: AbortSignal, lasting: AbortSignal): AbortSignal {
  if (lasting.aborted) return lasting;
  const either = new AbortController();
  const unsubscribe = onceAborted(lasting, () => either.abort(lasting.reason));
  onceAborted(attempt, () => {
    unsubscribe();
    either.abort(attempt.reason);
  });
  return either.signal;
}
