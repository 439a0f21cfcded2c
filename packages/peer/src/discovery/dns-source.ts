import { parseDnsName, type DnsName } from '../options/dns-name.js';
import type { DiscoverySource, Listing } from './source.js';

/** The DNS port. Both methods reject if there is no answer, and may resolve with an empty list. */
export interface DnsResolver {
  srv(name: string, signal: AbortSignal): Promise<readonly { readonly name: string; readonly port: number }[]>;
  /** The A records (family 4) or the AAAA records (family 6) of a host. */
  addresses(host: string, family: 4 | 6, signal: AbortSignal): Promise<readonly string[]>;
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
  readonly adviceIfUnlisted = 'on Kubernetes, set publishNotReadyAddresses on the headless service';
  readonly #target: DnsName;
  readonly #resolver: DnsResolver;

  /** @throws CoterieError ERR_INVALID_ARGUMENT if `name` is neither an SRV name nor `host:port` */
  constructor(name: string, resolver: DnsResolver) {
    this.name = name;
    this.#target = parseDnsName(name);
    this.#resolver = resolver;
  }

  async list(self: { readonly url: string }, signal: AbortSignal): Promise<Listing> {
    const { protocol, hostname, pathname, search } = new URL(self.url);
    const path = (pathname === '/' ? '' : pathname) + search;
    const endpoints = await this.#endpoints(hostname.startsWith('[') ? 6 : 4, signal);
    const urls = endpoints.map((endpoint) => `${protocol}//${endpoint}${path}`).filter((url) => URL.canParse(url));
    return { urls, rank: 0 };
  }

  async #endpoints(family: 4 | 6, signal: AbortSignal): Promise<readonly string[]> {
    const { host, port } = this.#target;
    if (port !== undefined) {
      const addresses = await this.#addresses(host, family, signal);
      return addresses.map((address) => `${address.includes(':') ? `[${address}]` : address}:${port}`);
    }
    const records = await this.#resolver.srv(host, signal);
    // The target '.' means that the service is not available (RFC 2782).
    return records.filter(({ name }) => name !== '' && name !== '.').map((each) => `${each.name}:${each.port}`);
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
