import { invalid } from '@coterie/errors';
import { shown } from '@coterie/kv';

/** The value of `cluster.dns`. Without a port, `host` is an SRV name. */
export interface DnsName {
  readonly host: string;
  readonly port: number | undefined;
}

const hostPattern = /^(?:[\w-]{1,63}\.)*[\w-]{1,63}\.?$/;
/** RFC 1035 §2.3.4, with a trailing dot. */
const hostLengthMax = 254;

/** @throws CoterieError ERR_INVALID_ARGUMENT that names `cluster.dns` */
export function parseDnsName(given: unknown): DnsName {
  const [, host = '', digits] = (typeof given === 'string' ? /^([^:]*)(?::(\d+))?$/.exec(given) : null) ?? [];
  if (!hostPattern.test(host) || host.length > hostLengthMax) {
    const forms = "an SRV name such as '_coterie._tcp.orders.internal', or host:port such as 'orders.internal:7001'";
    throw invalid('cluster.dns', `must be ${forms}, not ${shown(given)}`);
  }
  if (/^[\d.]+$/.test(host))
    throw invalid('cluster.dns', `must be a DNS name, not the address ${host}: list addresses in cluster.join`);
  const port = digits === undefined ? undefined : Number(digits);
  if (port !== undefined && (port < 1 || port > 65535))
    throw invalid('cluster.dns', `must have a port from 1 to 65535, not ${digits}`);
  if (port !== undefined && host.startsWith('_'))
    throw invalid('cluster.dns', `is an SRV name, whose records contain the port: remove ':${digits}'`);
  return { host, port };
}

/** The name that a certificate shared by all replicas is issued for: the DNS name without `_service._proto`. */
export function serviceNameOf({ host }: DnsName): string {
  return host.replace(/^(?:_[\w-]+\.)+/, '').replace(/\.$/, '');
}
