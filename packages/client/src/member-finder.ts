import { CoterieError } from '@coterie/errors';
import { onceAborted } from '@coterie/kv';
import type { MemberNews } from '@coterie/session';
import { Breaker } from './breaker.js';
import type { ClusterHistory } from './cluster-history.js';
import type { ClientPorts, MemberLink } from './ports.js';

/** While a dial is under way, the next member is dialled after this many ms. */
const staggerMs = 250;

/** A new connection to a member that the client may use. */
export interface FoundMember {
  readonly link: MemberLink;
  /** Undefined if the dial did not wait for it. */
  readonly news: MemberNews | undefined;
}

/** The lifetime of the pool that a finder dials for. */
export interface FinderScope {
  readonly signal: AbortSignal;
  /** Resolves after this many ms, or when the signal fires. */
  pause(ms: number): Promise<void>;
}

/** Dials members, and remembers for each address whether and why it failed. */
export class MemberFinder {
  readonly #ports: ClientPorts;
  readonly #urls: readonly string[];
  readonly #history: ClusterHistory;
  readonly #scope: FinderScope;
  readonly #breakers = new Map<string, Breaker>();
  /** Addresses by the names of the members that have answered there. */
  readonly #addresses = new Map<string, string>();
  readonly #faults = new Map<string, string>();
  /** Failures of the latest dials that a retry cannot fix, such as a wrong secret. */
  readonly #refusals = new Map<string, CoterieError>();

  constructor(ports: ClientPorts, urls: readonly string[], history: ClusterHistory, scope: FinderScope) {
    this.#ports = ports;
    this.#urls = urls;
    this.#history = history;
    this.#scope = scope;
  }

  /** False while any member is merely down: it might accept this client. */
  get refusedByAll(): boolean {
    return this.#urls.every((url) => this.#refusals.has(url));
  }

  /** The error for a call that got no connection. */
  whyNone(cause?: unknown): CoterieError {
    const [refusal] = this.#refusals.values();
    if (refusal !== undefined) return refusal;
    const why = [...this.#faults].map(([url, fault]) => `${url}: ${fault}`).join('; ');
    return new CoterieError('ERR_NO_LEADER', { message: `no member answers. ${why}`, cause });
  }

  /** The addresses worth a try now: the leader's first, if it is known, then the others from a random start. */
  candidates(news: MemberNews | undefined): readonly string[] {
    const from = Math.floor(this.#ports.random() * this.#urls.length);
    return this.#inOrder(news, from).filter((url) => this.isWorthTrying(url));
  }

  /** When the next address becomes worth a try. */
  nextTryMs(news: MemberNews | undefined): number {
    return Math.min(...this.#inOrder(news, 0).map((url) => this.#breakerOf(url).untilMs));
  }

  isWorthTrying(url: string): boolean {
    return this.#breakerOf(url).state(this.#ports.clock.now()) !== 'open';
  }

  addressOf(member: string | undefined, news: MemberNews | undefined): string | undefined {
    if (member === undefined) return undefined;
    return this.#addresses.get(member) ?? news?.members.find(({ name }) => name === member)?.url;
  }

  /** Backs off from this address. */
  failed(url: string): void {
    this.#breakerOf(url).failed(this.#ports.clock.now());
  }

  /** The member that answers first. The next address is dialled when a dial is slow, and at once when one fails. */
  first(urls: readonly string[]): Promise<FoundMember | undefined> {
    if (urls.length === 0) return Promise.resolve(undefined);
    const abort = new AbortController();
    const signal = AbortSignal.any([abort.signal, this.#scope.signal]);
    return new Promise((resolve) => {
      let left = urls.length;
      let next = 0;
      const more = (): void => {
        const url = urls[next++];
        if (url === undefined || abort.signal.aborted) return;
        const begun = next;
        void this.#scope.pause(staggerMs).then(() => begun === next && more());
        void this.dial(url, signal).then((found) => {
          left--;
          if (abort.signal.aborted) found?.link.close();
          else if (found !== undefined) {
            resolve(found);
            abort.abort();
          } else if (left === 0) resolve(undefined);
          else if (begun === next) more();
        });
      };
      more();
    });
  }

  /**
   * @param withNews whether to wait for the member's news. Once the client follows a history it must, so that no call
   *   reaches another history unnoticed. The first connection saves that round trip.
   * @returns undefined if the dial failed, or the member must not be used
   */
  async dial(url: string, signal: AbortSignal, withNews = false): Promise<FoundMember | undefined> {
    let link: MemberLink | undefined;
    try {
      link = await this.#ports.dial(url, signal);
      const news = withNews || this.#history.known ? await firstNews(link, signal) : undefined;
      const unusable = news && this.#history.whyUnusable(news);
      if (unusable !== undefined) throw new Error(unusable);
      this.#breakerOf(url).succeeded();
      this.#refusals.delete(url);
      this.#faults.delete(url);
      this.#addresses.set(link.member, url);
      return { link, news };
    } catch (error) {
      link?.close();
      if (signal.aborted) return undefined;
      this.failed(url);
      this.#faults.set(url, error instanceof Error ? error.message : String(error));
      const refusal = this.#ports.lasting(error, url);
      if (refusal === undefined) this.#refusals.delete(url);
      else this.#refusals.set(url, refusal);
      return undefined;
    }
  }

  #inOrder(news: MemberNews | undefined, from: number): readonly string[] {
    const leader = this.addressOf(news?.leader, news);
    const order = [...this.#urls.slice(from), ...this.#urls.slice(0, from)];
    return leader === undefined ? order : [leader, ...order.filter((url) => url !== leader)];
  }

  #breakerOf(url: string): Breaker {
    let breaker = this.#breakers.get(url);
    if (breaker === undefined) this.#breakers.set(url, (breaker = new Breaker(this.#ports.random)));
    return breaker;
  }
}

/** If the member hangs, the connection's keep-alive ends the wait. */
async function firstNews(link: MemberLink, signal: AbortSignal): Promise<MemberNews> {
  signal.throwIfAborted();
  const stream = link.engine.news(null);
  const unlisten = onceAborted(signal, () => stream.close());
  try {
    const news = (await stream.next())?.at(-1);
    if (news === undefined) throw new Error('it has stopped');
    return news;
  } finally {
    unlisten();
    stream.close();
  }
}
