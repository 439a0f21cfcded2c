import { createHash } from 'node:crypto';
import { isIP } from 'node:net';
import type { NetworkInterfaceInfo } from 'node:os';
import { invalid } from '@coterie/errors';
import { parseUrl } from '@coterie/system';

/** What the defaults of `name` and `advertise` are derived from. */
export interface HostFacts {
  readonly hostname: string;
  readonly interfaces: readonly NetworkInterfaceInfo[];
}

/** The address that a peer listens on. */
export interface Endpoint {
  readonly secure: boolean;
  readonly host: string;
  readonly port: number;
  readonly path: string;
}

/** The longest member name. */
const nameLengthMax = 128;

/**
 * The default `advertise`. A peer that listens on all interfaces advertises an IP address, because other containers
 * usually cannot resolve its host name.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT if the host has no usable address
 */
export function defaultUrl({ secure, host, port, path }: Endpoint, facts: HostFacts): string {
  const address = isWildcard(host) ? ownAddress(host, facts) : host;
  const url = `${secure ? 'wss' : 'ws'}://${isIP(address) === 6 ? `[${address}]` : address}:${port}`;
  if (!parseUrl(url)) throw invalid('advertise', `is required, because listen.host ${host} cannot be part of a URL`);
  return path === '/' ? url : url + path;
}

/**
 * The default `name`: the host name, followed by what distinguishes the replicas on one host.
 *
 * @param parts such as the listening address and port
 */
export function defaultName({ hostname }: HostFacts, parts: readonly string[]): string {
  const whole = [hostname, ...parts].join('-');
  const name = whole.replace(/[^A-Za-z0-9._]+/g, '-').replace(/^[^A-Za-z0-9]+|-$/g, '');
  const losesLetters = /[^ -~]/.test(whole);
  if (name !== '' && name.length <= nameLengthMax && !losesLetters) return name;
  // A hash keeps names apart that differ only in what was dropped.
  const hash = createHash('sha256').update(whole).digest('hex').slice(0, 8);
  return name === '' ? hash : `${name.slice(0, nameLengthMax - hash.length - 1)}-${hash}`;
}

export function isWildcard(host: string): boolean {
  return host === '' || host === '0.0.0.0' || (isIP(host) === 6 && /^[0:]+$/.test(host));
}

/** The first external address, IPv4 before IPv6. A socket on `::` accepts both, and one on `0.0.0.0` only IPv4. */
function ownAddress(wildcard: string, { interfaces }: HostFacts): string {
  const linkLocal = /^(?:169\.254\.|fe[89ab].:)/i;
  const external = interfaces.filter(({ internal, address }) => !internal && !linkLocal.test(address));
  const v4 = external.find(({ family }) => family === 'IPv4');
  const v6 = external.find(({ family }) => family === 'IPv6');
  if (v4 === undefined && v6 !== undefined && wildcard === '0.0.0.0')
    throw invalid('listen.host', "is 0.0.0.0, but this host has only IPv6 addresses: use '::'");
  return (v4 ?? v6)?.address ?? '127.0.0.1';
}

/** The advertised URL, once the transport is listening at `bound`. It replaces an empty URL, or port 0. */
export function withBoundPort(url: string, bound: string | undefined): string {
  if (url === '') return bound ?? '';
  const port = /:(\d+)(?:\/|$)/.exec(bound ?? '')?.[1];
  return port === undefined ? url : url.replace(/:0(?=\/|$)/, `:${port}`);
}
