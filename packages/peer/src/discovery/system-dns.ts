import type { LookupAddress } from 'node:dns';
import type { Resolver } from 'node:dns/promises';
import type { LookupFunction } from 'node:net';
import { clearInterval, setInterval, setTimeout } from '@coterie/system';
import { isLoopback } from '@coterie/transport-ws/parts';
import type { DnsResolver } from './dns-source.js';

/**
 * The first timeout of a query, and the attempts per server. c-ares discards the answer to an attempt that has timed
 * out, and doubles the timeout each time. The last attempt waits at least 16 s, so a slow server is heard in the end.
 */
const queryOptions = { timeout: 1000, tries: 6 };
/** A query without an answer is started again at this interval, so that a server that has returned is noticed soon. */
const askAgainMs = 4000;
const resolversMax = 15;
/** Some name servers drop AAAA queries. Once one address family has addresses, a dial waits this long for the other. */
const otherFamilyMs = 500;
/** getaddrinfo cannot be cancelled, so repeated lookups of a slow host would queue up in libuv's thread pool. */
const lookupsPerHostMax = 2;

/** Error codes which mean that the name has no such records. */
const noRecords = new Set(['ENOTFOUND', 'ENODATA']);

/** The DNS port on Node's resolvers. Nothing is cached, and a truncated answer is repeated over TCP. */
export class SystemDns implements DnsResolver {
  readonly #servers: readonly string[] | undefined;
  readonly #pending = new Set<() => void>();
  /** The pending calls of getaddrinfo, each with its family and host. */
  readonly #lookups = new Map<Promise<readonly LookupAddress[]>, string>();

  /** @param servers replace the system's resolvers */
  constructor(servers: readonly string[] | undefined) {
    this.#servers = servers === undefined ? undefined : [...servers];
  }

  srv(name: string, signal: AbortSignal): ReturnType<DnsResolver['srv']> {
    return this.#query((resolver) => resolver.resolveSrv(name), signal).catch(emptyIfNoRecords);
  }

  async addresses(host: string, family: 4 | 6, signal?: AbortSignal): Promise<readonly string[]> {
    if (this.#servers !== undefined) {
      const resolve = (resolver: Resolver): Promise<string[]> => resolver[family === 4 ? 'resolve4' : 'resolve6'](host);
      return this.#query(resolve, signal).catch(emptyIfNoRecords);
    }
    // Unlike a plain query, getaddrinfo applies search domains and the hosts file, as it does when a peer is dialled.
    const found = await this.#getaddrinfo(host, family).catch(emptyIfNoRecords);
    return found.map(({ address }) => address);
  }

  /** Resolves the host of each outgoing connection through the configured servers. */
  readonly lookup: LookupFunction = (host, options, callback) => {
    this.#bothFamilies(host).then(
      (found) => {
        if (options.all === true) callback(null, found);
        else callback(null, found[0]!.address, found[0]!.family);
      },
      (error: unknown) => callback(error as NodeJS.ErrnoException, ''),
    );
  };

  /** Cancels the pending queries, which would keep the process alive. */
  cancel(): void {
    for (const cancel of this.#pending) cancel();
  }

  async #getaddrinfo(host: string, family: 4 | 6): Promise<readonly LookupAddress[]> {
    const { lookup } = await import('node:dns/promises');
    const key = `${family} ${host}`;
    const pending = [...this.#lookups].filter(([, each]) => each === key).map(([found]) => found);
    if (pending.length >= lookupsPerHostMax) return Promise.race(pending);
    const found = lookup(host, { family, all: true });
    this.#lookups.set(found, key);
    return found.finally(() => this.#lookups.delete(found));
  }

  async #bothFamilies(host: string): Promise<{ address: string; family: number }[]> {
    // DNS servers are never asked for localhost (RFC 6761 §6.3).
    if (isLoopback(host)) return [4, 6].map((family) => ({ address: family === 4 ? '127.0.0.1' : '::1', family }));
    const enough = new AbortController();
    const ask = async (family: 4 | 6): Promise<readonly string[]> => {
      const addresses = await this.addresses(host, family, enough.signal);
      if (addresses.length > 0) setTimeout(() => enough.abort(), otherFamilyMs).unref();
      return addresses;
    };
    const answers = await Promise.allSettled([ask(4), ask(6)]);
    const found = answers.flatMap((answer, i) =>
      answer.status === 'fulfilled' ? answer.value.map((address) => ({ address, family: i === 0 ? 4 : 6 })) : [],
    );
    if (found.length > 0) return found;
    // These are getaddrinfo's codes. A DNS server's ECONNREFUSED would read as if the peer had refused the connection.
    const code = answers[0].status === 'rejected' ? 'EAI_AGAIN' : 'ENOTFOUND';
    throw Object.assign(new Error(`cluster.dnsServers gave no address for ${host} (${code})`), { code });
  }

  /**
   * A resolver per query has no stale cache or configuration, and can be cancelled on its own. Without an answer,
   * further resolvers start beside the first, and the first result of any of them counts.
   */
  async #query<T>(run: (resolver: Resolver) => Promise<T>, signal: AbortSignal | undefined): Promise<T> {
    const dns = await import('node:dns/promises');
    signal?.throwIfAborted();
    const resolvers: Resolver[] = [];
    const cancel = (): void => resolvers.forEach((resolver) => resolver.cancel());
    signal?.addEventListener('abort', cancel);
    this.#pending.add(cancel);
    let timer: NodeJS.Timeout | undefined;
    try {
      return await new Promise<T>((resolve, reject) => {
        const ask = async (): Promise<T> => {
          const resolver = new dns.Resolver(queryOptions);
          if (this.#servers !== undefined) resolver.setServers(this.#servers);
          resolvers.push(resolver);
          return run(resolver);
        };
        const start = (): void => void ask().then(resolve, reject);
        timer = setInterval(() => (resolvers.length < resolversMax ? start() : undefined), askAgainMs).unref();
        start();
      });
    } finally {
      clearInterval(timer);
      cancel();
      this.#pending.delete(cancel);
      signal?.removeEventListener('abort', cancel);
    }
  }
}

function emptyIfNoRecords(error: unknown): never[] {
  if (noRecords.has((error as NodeJS.ErrnoException).code ?? '')) return [];
  throw error;
}
