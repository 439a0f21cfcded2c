import type { WsTransportOptions } from '@coterie/transport-ws';
import { parseDnsName, serviceNameOf } from '../options/dns-name.js';
import type { ClusterOptions } from '../options/peer-options.js';
import type { DiscoveryParts } from './discovery.js';
import { DnsSource } from './dns-source.js';
import { ServiceSource } from './service-source.js';
import { SystemDns } from './system-dns.js';

/** What `cluster.dns` or `cluster.discovery` adds to a peer. */
export interface ConfiguredDiscovery {
  readonly parts: DiscoveryParts;
  readonly dialling: Pick<WsTransportOptions, 'lookup' | 'serviceName'>;
}

/** Returns undefined if the cluster is formed in another way. */
export function configuredDiscovery(cluster: ClusterOptions): ConfiguredDiscovery | undefined {
  const { dns, dnsServers, discovery, expect } = cluster;
  if (discovery !== undefined)
    return { parts: { source: new ServiceSource(discovery.kv, discovery.token), expect }, dialling: {} };
  if (dns === undefined) return undefined;
  const resolver = new SystemDns(dnsServers);
  const lookup = dnsServers === undefined ? undefined : resolver.lookup;
  return {
    parts: { source: new DnsSource(dns, resolver), expect },
    dialling: { lookup, serviceName: serviceNameOf(parseDnsName(dns)) },
  };
}
