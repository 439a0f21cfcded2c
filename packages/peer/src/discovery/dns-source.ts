import { isLoopback } from '@coterie/transport-ws/parts';
import { parseUrl } from '@coterie/system';
import { parseDnsName, type DnsName } from '../options/dns-name.js';
import type { DiscoverySource, Listing } from './source.js';

/** A host name or IP address, and a port. */
export interface DnsEndpoint {
  readonly name: string;
  readonly port: number;
}

/** The DNS port. Both methods reject if there is no answer, and may resolve with an empty list. */
export interface DnsResolver {
  srv(name: string, signal: AbortSignal): Promise<readonly DnsEndpoint[]>;
  /** The A records (family 4) or the AAAA records (family 6) of a host. */
  addresses(host: string, family: 4 | 6, signal: AbortSignal): Promise<readonly string[]>;
  /** Ends all pending queries. */
  cancel?(): void;
}

/**
 * Finds peers in SRV records, or in the A or AAAA records of one name.
 *
 * DNS has no place for a URL's scheme and path. All replicas share one configuration, so both are taken from the local
 * peer's URL.
 */
export class DnsSource implements DiscoverySource {
  readonly option = 'cluster.dns';
  readonly name: string;
  readonly adviceIfUnlisted: string;
  readonly #target: DnsName;
  readonly #resolver: DnsResolver;

  /** @throws CoterieError ERR_INVALID_ARGUMENT if `name` is neither an SRV name nor `host:port` */
  constructor(name: string, resolver: DnsResolver) {
    this.name = name;
    this.#target = parseDnsName(name);
    this.#resolver = resolver;
    const { host, port } = this.#target;
    this.adviceIfUnlisted =
      port === undefined && !host.startsWith('_')
        ? `a name without a port needs SRV records. For A or AAAA records, write '${host}:PORT'`
        : 'on Kubernetes, set publishNotReadyAddresses on the headless service';
  }

  async list(self: { readonly url: string }, signal: AbortSignal): Promise<Listing> {
    const { protocol, hostname, pathname, search } = new URL(self.url);
    const path = (pathname === '/' ? '' : pathname) + search;
    const family = hostname.startsWith('[') ? 6 : 4;
    let endpoints = await this.#endpoints(family, signal);
    if (protocol === 'ws:' && isLoopback(hostname))
      endpoints = await Promise.all(endpoints.map((endpoint) => this.#asLoopback(endpoint, family, signal)));
    const urls = endpoints.map(
      ({ name, port }) => `${protocol}//${name.includes(':') ? `[${name}]` : name}:${port}${path}`,
    );
    return { urls: urls.filter((url) => parseUrl(url)), rank: 0 };
  }

  async close(): Promise<void> {
    this.#resolver.cancel?.();
  }

  async #endpoints(family: 4 | 6, signal: AbortSignal): Promise<readonly DnsEndpoint[]> {
    const { host, port } = this.#target;
    if (port !== undefined) return (await this.#addresses(host, family, signal)).map((name) => ({ name, port }));
    // The target '.' means that the service is not available (RFC 2782).
    return (await this.#resolver.srv(host, signal)).filter(({ name }) => name !== '' && name !== '.');
  }

  /** Without TLS, a transport dials only loopback, which it cannot recognise behind a host name. */
  async #asLoopback(endpoint: DnsEndpoint, family: 4 | 6, signal: AbortSignal): Promise<DnsEndpoint> {
    if (this.#target.port !== undefined || isLoopback(endpoint.name)) return endpoint;
    const [address = ''] = await this.#addresses(endpoint.name, family, signal).catch(() => []);
    return isLoopback(address) ? { name: address, port: endpoint.port } : endpoint;
  }

  /**
   * Uses one address family. A dual-stack service lists each pod twice, and a pod that listens on only one of its two
   * addresses would look like a peer that never answers.
   */
  async #addresses(host: string, preferred: 4 | 6, signal: AbortSignal): Promise<readonly string[]> {
    const otherFamily = (): Promise<readonly string[]> =>
      this.#resolver.addresses(host, preferred === 4 ? 6 : 4, signal).catch(() => []);
    try {
      const found = await this.#resolver.addresses(host, preferred, signal);
      return found.length > 0 ? found : await otherFamily();
    } catch (error) {
      const found = signal.aborted ? [] : await otherFamily();
      if (found.length === 0) throw error;
      return found;
    }
  }
}
