import { invalid } from '@coterie/errors';
import { isLoopback } from '@coterie/transport-ws/parts';
import dns from 'node:dns/promises';
import { isIPv6 } from 'node:net';
import os from 'node:os';
import { parseUrl } from '@coterie/system';

/** Where a server listens. An IPv6 host has no brackets. */
export interface Address {
  readonly host: string;
  readonly port: number;
}

/** The address of a URL, and whether it uses TLS. */
export interface Endpoint extends Address {
  readonly tls: boolean;
}

export const loopback = '127.0.0.1';
export const allInterfaces = '0.0.0.0';

export const isWildcard = (host: string): boolean => host === allInterfaces || host === '::';

export const hostAndPort = ({ host, port }: Address): string => `${isIPv6(host) ? `[${host}]` : host}:${port}`;

/** Node may resolve `localhost` to `::1`, where a client that dials 127.0.0.1 finds nothing. */
const bindable = (host: string): string => (host === 'localhost' ? loopback : host.replace(/^\[|\]$/g, ''));

/** Parses `HOST:PORT`, `:PORT` (all interfaces) or `PORT` (loopback). @throws CoterieError ERR_INVALID_ARGUMENT */
export function parseAddress(origin: string, text: string): Address {
  const [, host = loopback, port] = /^(?:(\[[\da-f:.]+\]|[\w.-]*):)?(\d{1,5})$/i.exec(text) ?? [];
  if (port === undefined || Number(port) > 65_535)
    throw invalid(origin, `must be HOST:PORT, such as 127.0.0.1:7001 or [::1]:7001, not '${text}'`);
  return { host: host === '' ? allInterfaces : bindable(host), port: Number(port) };
}

/** Parses an `http`, `https`, `ws` or `wss` URL. @throws CoterieError ERR_INVALID_ARGUMENT */
export function parseEndpoint(origin: string, text: string): Endpoint {
  const url = /^(?:http|ws)s?:\/\//i.test(text) ? parseUrl(text) : undefined;
  if (url === undefined) {
    const example = /url|initial/i.test(origin) ? 'http://127.0.0.1:2380' : 'ws://127.0.0.1:7001';
    const cause = /^unixs?:/i.test(text) ? ': Unix sockets are not supported' : '';
    throw invalid(origin, `needs a URL such as ${example}, not '${text}'${cause}`);
  }
  const tls = url.protocol.endsWith('ss:') || url.protocol === 'https:';
  return { host: bindable(url.hostname), port: url.port === '' ? (tls ? 443 : 80) : Number(url.port), tls };
}

/** A member's URL. `http://` means `ws://`, and `https://` means `wss://`. @throws CoterieError as `parseEndpoint` */
export function memberUrl(origin: string, text: string): string {
  if (isWildcard(parseEndpoint(origin, text).host))
    throw invalid(origin, `has ${text}, which other members cannot dial: use this machine's address or host name`);
  return text.replace(/^http/i, 'ws');
}

/**
 * Where to listen so that this address reaches the member. A public name may not belong to a local interface, so a
 * member that authenticates its callers listens on all. Any other member is protected only by its interface.
 *
 * @param flag the flag that overrides the result
 * @throws CoterieError ERR_INVALID_ARGUMENT if that interface is unknown
 */
export async function listenAddressFor(
  { host, port }: Address,
  authenticates: boolean,
  flag: string,
): Promise<Address> {
  if (isLoopback(host)) return { host, port };
  if (authenticates) return { host: isIPv6(host) ? '::' : allInterfaces, port };
  const resolved = await dns.lookup(host, { all: true }).catch(() => []);
  const own = Object.values(os.networkInterfaces()).flatMap((each = []) => each.map(({ address }) => address));
  // Debian resolves the machine's own name to 127.0.1.1, where other members would not reach it.
  const found = resolved.find(({ address }) => own.includes(address) && !isLoopback(address));
  if (found !== undefined) return { host: found.address, port };
  const why = `${host} is not an address of this machine, and the member has neither a secret nor a CA`;
  throw invalid(flag, `is required, because ${why}: pass the private address to listen on`);
}
