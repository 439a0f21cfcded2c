import { isIP } from 'node:net';
import { invalid } from '@coterie/errors';
import { checkName, checkOptionNames, shown, type AnyKv } from '@coterie/kv';
import { parseDnsName } from './dns-name.js';
import { isObject, isWhole, numberHint, votersMax } from './value-checks.js';

/** A store in which the members of a cluster register, so that they find each other. */
export interface DiscoveryService {
  /**
   * Any `Kv`, usually a `connect()` client of another cluster. The peer does not close it.
   *
   * Pass a function, such as `() => connect(…)`, to start even while that cluster is down. The peer calls it until it
   * succeeds, and later closes what it returned.
   */
  kv: AnyKv | (() => Promise<AnyKv>);
  /** Names the cluster in that store. A token bootstraps only one cluster, ever. */
  token: string;
}

/**
 * Checks `dns`, `dnsServers`, `discovery` and `expect`.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT that names the option
 */
export function checkDiscoveryOptions(cluster: Readonly<Record<string, unknown>>): void {
  const { dns, dnsServers, discovery, expect } = cluster;
  if (dns !== undefined) parseDnsName(dns);
  if (dnsServers !== undefined) {
    if (dns === undefined) throw invalid('cluster.dnsServers', 'has no effect without cluster.dns');
    checkDnsServers(dnsServers);
  }
  if (discovery !== undefined) checkService(discovery);
  if (expect === undefined) return;
  if (dns === undefined && discovery === undefined)
    throw invalid('cluster.expect', 'has no effect without cluster.dns or cluster.discovery');
  // Every founder is a voter.
  if (!isWhole(expect, 1, votersMax)) {
    const found = shown(expect) + numberHint(expect);
    throw invalid('cluster.expect', `must be the number of founders, 1 to ${votersMax}, not ${found}`);
  }
}

function checkDnsServers(servers: unknown): void {
  const example = "['10.0.0.2', '127.0.0.1:8600', '[::1]:5353']";
  if (!Array.isArray(servers) || servers.length === 0)
    throw invalid('cluster.dnsServers', `must be a list of IP addresses such as ${example}, not ${shown(servers)}`);
  for (const [i, server] of (servers as readonly unknown[]).entries())
    if (!isServerAddress(server))
      throw invalid(`cluster.dnsServers[${i}]`, `must be an IP address with an optional port, not ${shown(server)}`);
}

/** Checked here because Node accepts some invalid ports, and aborts the process for port 0. */
function isServerAddress(server: unknown): boolean {
  if (typeof server !== 'string' || server.includes('%')) return false;
  if (isIP(server) !== 0) return true;
  const [, v6, v4, port = '53'] = /^(?:\[(.+)\]|([^:]+))(?::(\d+))?$/.exec(server) ?? [];
  return (isIP(v6 ?? '') === 6 || isIP(v4 ?? '') === 4) && Number(port) >= 1 && Number(port) <= 65535;
}

export function isKv(value: unknown): boolean {
  return isObject(value) && typeof value['withEncoding'] === 'function';
}

function checkService(service: unknown): void {
  if (!isObject(service))
    throw invalid('cluster.discovery', `must be an object such as { kv, token: 'orders-1' }, not ${shown(service)}`);
  checkOptionNames('cluster.discovery.', service, { kv: true, token: true });
  const { kv, token } = service;
  if (typeof kv !== 'function' && !isKv(kv)) {
    const found = isObject(kv) && typeof kv['then'] === 'function' ? 'a promise: await it' : shown(kv);
    throw invalid('cluster.discovery.kv', `must be a Kv, such as the result of connect(), not ${found}`);
  }
  checkName('cluster.discovery.token', token);
}
