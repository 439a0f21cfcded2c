import { invalid } from '@coterie/errors';
import { isLoopback } from '@coterie/transport-ws/parts';
import type { CertificateFiles } from '@coterie/transport-ws';
import {
  allInterfaces,
  hostAndPort,
  isWildcard,
  listenAddressFor,
  loopback,
  memberUrl,
  parseAddress,
  parseEndpoint,
  type Address,
} from './addresses.js';
import { availablePort } from './http-listener.js';
import type { SettingName, Settings } from './settings.js';

/** The defaults that `serve` and `restore` share, so that each finds what the other has created. */
export const defaultName = 'default';
export const defaultClusterId = 'default';
export const defaultDataDir = (name: string): string => `${name}.coterie`;

const defaultPort = 7001;

/** Who a member is, where it listens, and how it finds its cluster. */
export interface Placement {
  /** Undefined: `openPeer` derives it from the host. */
  readonly name: string | undefined;
  readonly dataDir: string;
  readonly clusterId: string;
  readonly listen: Address;
  readonly tls: CertificateFiles | 'secret' | undefined;
  readonly advertise: string | undefined;
  readonly peers?: Readonly<Record<string, string>> | undefined;
  readonly join?: readonly string[] | undefined;
}

/** The placement from Coterie's own flags. @throws CoterieError ERR_INVALID_ARGUMENT */
export async function ownPlacement(settings: Settings): Promise<Placement> {
  const peers = peersOf(settings);
  const join = settings.list('join')?.map((url) => memberUrl(settings.origin('join'), url));
  const alone = !settings.has('peers', 'join', 'dns');
  const name = settings.text('name') ?? (alone ? defaultName : undefined);
  if (peers !== undefined && name === undefined)
    throw invalid('--name', `is missing: pass one of ${Object.keys(peers).join(', ')}`);
  const given = settings.text('advertise');
  const listed = peers !== undefined && Object.hasOwn(peers, name!) ? peers[name!] : undefined;
  const known = given === undefined ? listed : memberUrl(settings.origin('advertise'), given);
  const tls = memberTls(settings, known ?? join?.[0]);
  const listen = await listenAddress(settings, known, join, tls);
  // With a wildcard, only a single member can assume that it is dialed on loopback.
  const dialed = isWildcard(listen.host) ? (alone ? { ...listen, host: loopback } : undefined) : listen;
  const advertise = known ?? (dialed && `${tls === undefined ? 'ws' : 'wss'}://${hostAndPort(dialed)}`);
  const dataDir = settings.path('data-dir') ?? defaultDataDir(name ?? defaultName);
  const clusterId = settings.text(settings.first('cluster', 'initial-cluster-token') ?? 'cluster') ?? defaultClusterId;
  return { name, listen, tls, advertise, join, dataDir, clusterId, peers: alone ? { [name!]: advertise! } : peers };
}

/** The static member list. @throws CoterieError ERR_INVALID_ARGUMENT */
export function peersOf(settings: Settings): Readonly<Record<string, string>> | undefined {
  const pairs = settings.pairs('peers');
  if (pairs === undefined) return undefined;
  const origin = settings.origin('peers');
  const repeated = pairs.find(([name], at) => pairs.findIndex(([other]) => other === name) < at);
  if (repeated !== undefined) throw invalid(origin, `lists '${repeated[0]}' twice`);
  return Object.fromEntries(pairs.map(([name, url]) => [name, memberUrl(origin, url)]));
}

/** Where to listen, by default so that `url` reaches the member. @throws CoterieError ERR_INVALID_ARGUMENT */
export async function listenAddress(
  settings: Settings,
  url: string | undefined,
  join: readonly string[] | undefined,
  tls: Placement['tls'],
): Promise<Address> {
  const given = settings.text('listen');
  if (given !== undefined) {
    const address = parseAddress(settings.origin('listen'), given);
    if (address.port !== 0) return address;
    if (url !== undefined) throw invalid(settings.origin('listen'), `needs a fixed port, because others dial ${url}`);
    return { ...address, port: await availablePort(address) };
  }
  const authenticates = settings.has('secret', 'secret-file') || (typeof tls === 'object' && tls.caFile !== undefined);
  if (url !== undefined) return listenAddressFor(parseEndpoint('--advertise', url), authenticates, '--listen');
  const dns = settings.text('dns');
  if (dns !== undefined) return { host: allInterfaces, port: Number(/:(\d+)$/.exec(dns)?.[1] ?? defaultPort) };
  const address = { host: loopback, port: defaultPort };
  if (settings.has('peers')) return address;
  if (join === undefined) return { ...address, port: await availablePort(address) };
  if (join.some((each) => !isLoopback(parseEndpoint('--join', each).host))) return { ...address, host: allInterfaces };
  throw invalid('--listen', 'is missing: each member on this machine needs its own port, such as 127.0.0.1:7002');
}

/** `--cert-file` serves the member's port, unless that is plain and an https:// client URL uses the certificate. */
export function memberTls(settings: Settings, url: string | undefined): Placement['tls'] {
  if (usesSecretTls(settings)) return 'secret';
  const secure = url === undefined ? undefined : /^wss:/i.test(url);
  const forClients = settings.list('listen-client-urls')?.some((each) => /^https:/i.test(each)) === true;
  if (secure === false && forClients && settings.boolean('lenient') !== true) return undefined;
  const tls = settings.has('peer-cert-file')
    ? certificateFiles(settings, 'peer-cert-file', 'peer-key-file', 'peer-trusted-ca-file')
    : certificateFiles(settings, 'cert-file', 'key-file', 'ca-file');
  if (secure === true && tls === undefined)
    throw invalid('--cert-file', `and --key-file are required for ${url}, or --tls secret`);
  if (secure === false && tls !== undefined && settings.boolean('lenient') !== true)
    throw invalid(settings.origin('cert-file'), `enables TLS, but ${url} is plain: use wss:// URLs, or --lenient`);
  return tls;
}

/** With `--tls secret`, `--cert-file` remains for the HTTP and etcd listeners. */
export function usesSecretTls(settings: Settings): boolean {
  if (!settings.has('tls')) return false;
  // The value is not shown, because it may be the secret itself.
  if (settings.raw('tls') !== 'secret') throw invalid(settings.origin('tls'), "must be the word 'secret'");
  const file = settings.first('peer-cert-file', 'peer-key-file', 'peer-trusted-ca-file');
  if (file !== undefined) throw invalid(settings.origin('tls'), `cannot be combined with ${settings.origin(file)}`);
  return true;
}

/** Undefined if none of the three is set. @throws CoterieError ERR_INVALID_ARGUMENT without a certificate or key */
export function certificateFiles(
  settings: Settings,
  cert: SettingName,
  key: SettingName,
  ca: SettingName,
): CertificateFiles | undefined {
  const given = settings.first(cert, key, ca);
  if (given === undefined) return undefined;
  const missing = [cert, key].filter((name) => !settings.has(name));
  if (missing.length > 0) throw invalid(settings.origin(given), `needs --${missing.join(' and --')} too`);
  return { certFile: settings.text(cert), keyFile: settings.text(key), caFile: settings.text(ca) };
}
