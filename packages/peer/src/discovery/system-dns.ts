import type { Resolver } from 'node:dns/promises';
import type { LookupFunction } from 'node:net';
import { isLoopback } from '@coterie/transport-ws';
import type { DnsResolver } from './dns-source.js';

/** The first timeout of a query, and the attempts per server. The caller retries after that. */
const queryOptions = { timeout: 1000, tries: 2 };

/** Error codes which mean that the name has no such records. */
const noRecords = new Set(['ENOTFOUND', 'ENODATA']);

/** The DNS port on Node's resolvers. Nothing is cached, and a truncated answer is repeated over TCP. */
export class SystemDns implements DnsResolver {
  readonly #servers: readonly string[] | undefined;
  readonly #pending = new Set<Resolver>();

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
    const { lookup } = await import('node:dns/promises');
    const found = await lookup(host, { family, all: true }).catch(emptyIfNoRecords);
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
    for (const resolver of this.#pending) resolver.cancel();
  }

  async #bothFamilies(host: string): Promise<{ address: string; family: number }[]> {
    // DNS servers are never asked for localhost (RFC 6761 §6.3).
    if (isLoopback(host)) return [4, 6].map((family) => ({ address: family === 4 ? '127.0.0.1' : '::1', family }));
    const answers = await Promise.allSettled([this.addresses(host, 4), this.addresses(host, 6)]);
    const found = answers.flatMap((answer, i) =>
      answer.status === 'fulfilled' ? answer.value.map((address) => ({ address, family: i === 0 ? 4 : 6 })) : [],
    );
    if (found.length > 0) return found;
    // These are getaddrinfo's codes. A DNS server's ECONNREFUSED would read as if the peer had refused the connection.
    const code = answers[0].status === 'rejected' ? 'EAI_AGAIN' : 'ENOTFOUND';
    throw Object.assign(new Error(`cluster.dnsServers gave no address for ${host} (${code})`), { code });
  }

  /** A resolver per query has no stale cache or configuration, and can be cancelled on its own. */
  async #query<T>(run: (resolver: Resolver) => Promise<T>, signal: AbortSignal | undefined): Promise<T> {
    const dns = await import('node:dns/promises');
    signal?.throwIfAborted();
    const resolver = new dns.Resolver(queryOptions);
    if (this.#servers !== undefined) resolver.setServers(this.#servers);
    const cancel = (): void => resolver.cancel();
    signal?.addEventListener('abort', cancel);
    this.#pending.add(resolver);
    try {
      return await run(resolver);
    } finally {
      this.#pending.delete(resolver);
      signal?.removeEventListener('abort', cancel);
    }
  }
}

function emptyIfNoRecords(error: unknown): never[] {
  if (noRecords.has((error as NodeJS.ErrnoException).code ?? '')) return [];
  throw error;
}
