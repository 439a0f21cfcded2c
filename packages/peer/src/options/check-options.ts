import { invalid } from '@coterie/errors';
import { checkDirectoryOrMemory, checkMethods, checkName, checkOptionNames, loggerFor, shown } from '@coterie/kv';
import { heldLevel } from '@coterie/kv/commands';
import type { Transport } from '@coterie/raft';
import { checkStreams, completeLimits, isLoopback } from '@coterie/transport-ws/parts';
import { parseUrl } from '@coterie/system';
import { checkClients } from './client-accounts.js';
import { checkDiscoveryOptions } from './discovery-options.js';
import { checkRole } from './join-options.js';
import { checkThread } from './thread-options.js';
import { checkSecretMode, checkTls } from './tls-options.js';
import { checkBoolean, checkedSecrets, isObject, isWhole, numberHint, votersMax } from './value-checks.js';
import type { ClusterOptions, ListenOptions, PeerOptions } from './peer-options.js';

/** Typed by the interfaces, so that a new option cannot be missing here. */
export const knownOptions: Readonly<Record<keyof PeerOptions, true>> = {
  name: true,
  dataDir: true,
  listen: true,
  transport: true,
  advertise: true,
  cluster: true,
  clock: true,
  heartbeatMs: true,
  electionTimeoutMs: true,
  requestTimeoutMs: true,
  closeTimeoutMs: true,
  logger: true,
  leaseReads: true,
  leaseDriftPercent: true,
  leaderPriority: true,
  limits: true,
  memoryBytes: true,
  autopilot: true,
  featureLevelMax: true,
  autoCompact: true,
  clients: true,
  learner: true,
  zone: true,
  thread: true,
};
const knownOfCluster: Readonly<Record<keyof ClusterOptions, true>> = {
  id: true,
  secret: true,
  lenient: true,
  insecure: true,
  learner: true,
  peers: true,
  join: true,
  dns: true,
  discovery: true,
  solo: true,
  expect: true,
  dnsServers: true,
};
const knownOfListen = { port: 1, host: 1, tls: 1, origins: 1, server: 1, path: 1, streams: 1, limits: 1 };

/** Examples for error messages. */
const aloneExample = "{ id: 'orders', solo: true }";
const peersExample = "{ a: 'ws://127.0.0.1:7001', b: 'ws://127.0.0.1:7002' }";
const listExample = `{ id: 'orders', peers: ${peersExample} }`;

/** The most peers in a static list. All of them vote. */
export const peersMax: number = votersMax;
/** The most addresses in `cluster.join`. */
const joinMax = 256;

/**
 * Checks everything before anything is opened, written or bound.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT that names the option
 */
export function checkPeerOptions(options: PeerOptions): void {
  if (!isObject(options)) {
    throw invalid(
      'options',
      `must be an object such as { name: 'a', dataDir: './data', cluster: ${aloneExample} }, not ${shown(options)}`,
    );
  }
  checkOptionNames('', options, knownOptions);
  checkName('name', options.name);
  checkDirectoryOrMemory('dataDir', options.dataDir);
  checkOptionalString('advertise', options.advertise);
  checkAdvertise(options);
  checkMethods('clock', options.clock, ['now', 'setInterval', 'clearInterval']);
  loggerFor(options.logger);
  for (const name of ['heartbeatMs', 'electionTimeoutMs', 'requestTimeoutMs', 'closeTimeoutMs'] as const) {
    const value: unknown = options[name];
    if (value !== undefined && !isWhole(value, 1, 2 ** 31 - 1)) {
      throw invalid(name, `must be a whole number of ms from 1 to ${2 ** 31 - 1}, not ${shown(value)}`);
    }
  }
  checkBoolean('leaseReads', options.leaseReads);
  heldLevel(options.featureLevelMax);
  checkLimits(options.limits);
  checkCluster(options);
  checkRole(options);
  checkClients(options.clients, options.cluster.secret, mayHaveCertificates(options));
  checkListen(options);
  checkSecretMode(options);
  checkReach(options);
  checkThread(options);
  checkCredentials(options);
}

function checkAdvertise(options: PeerOptions): void {
  if (options.advertise !== undefined && !isUrl(options.advertise, options.transport !== undefined)) {
    throw invalid(
      'advertise',
      `must be an address that others can dial, such as ws://10.0.0.1:7001, not ${shown(options.advertise)}`,
    );
  }
}

function checkLimits(limits: unknown): void {
  if (limits === undefined) return;
  if (!isObject(limits)) throw invalid('limits', 'must be an object of numbers');
  for (const [name, value] of Object.entries(limits)) {
    if (value !== undefined && !isWhole(value, 1)) {
      throw invalid(`limits.${name}`, 'must be a positive whole number');
    }
  }
}

function checkCluster(options: PeerOptions): void {
  const cluster: unknown = options.cluster;
  if (!isObject(cluster)) {
    throw invalid('cluster', `must be an object such as ${aloneExample} or ${listExample}, not ${shown(cluster)}`);
  }
  checkOptionNames('cluster.', cluster, knownOfCluster);
  checkName('cluster.id', cluster['id']);
  const ways = ['peers', 'join', 'dns', 'discovery', 'solo'].filter((way) => cluster[way] !== undefined);
  if (ways.length === 0)
    throw invalid('cluster', `needs peers, join, dns, discovery or solo: ${listExample}, or ${aloneExample}`);
  if (ways.length > 1 && ways.join() !== 'peers,join') throw invalid('cluster', `takes only one of ${ways.join(', ')}`);
  checkDiscoveryOptions(cluster);
  checkedSecrets('cluster.secret', cluster['secret']);
  checkBoolean('cluster.lenient', cluster['lenient']);
  if (cluster['lenient'] === true && cluster['secret'] === undefined && options.listen?.tls === undefined)
    throw invalid('cluster.lenient', 'is only for migrating to cluster.secret or listen.tls: set one of them');
  if (cluster['secret'] !== undefined && options.transport !== undefined)
    throw invalid('cluster.secret', 'has no effect with transport: a custom transport must do its own authentication');
  if (ways[0] === 'solo') {
    if (cluster['solo'] !== true)
      throw invalid('cluster.solo', `must be true or omitted, not ${shown(cluster['solo'])}`);
    return;
  }
  if (ways.includes('join')) checkJoin(cluster['join'], options.transport);
  if (ways.includes('peers')) checkPeers(options.name, cluster['peers'], options.transport !== undefined);
  if (ways[0] === 'dns' || ways[0] === 'discovery') checkCanDiscover(`cluster.${ways[0]}`, options);
}

function checkJoin(join: unknown, transport: Transport | undefined): void {
  if (!Array.isArray(join) || join.length === 0 || join.length > joinMax) {
    const wanted = `1 to ${joinMax} addresses of members, such as ['ws://10.0.0.1:7001']`;
    throw invalid('cluster.join', `must list ${wanted}, not ${shown(join)}`);
  }
  for (const [at, url] of join.entries()) checkUrl(`cluster.join[${at}]`, url, transport !== undefined);
  checkCarriesRequests('cluster.join', transport);
}

function checkCarriesRequests(argument: string, transport: Transport | undefined): void {
  if (typeof transport?.start === 'function' && (transport.request === undefined || transport.setSelf === undefined))
    throw invalid(argument, 'needs a transport with the methods request and setSelf');
}

/** Discovered peers are not listed anywhere, so they need requests and the right to join. */
function checkCanDiscover(argument: string, { cluster, listen, transport }: PeerOptions): void {
  checkCarriesRequests(argument, transport);
  if (cluster.secret === undefined && (asksForCertificates(listen) || cluster.lenient === true))
    throw invalid(
      'cluster.secret',
      `is required with ${argument}: a certificate alone does not give the right to join`,
    );
}

/** An application's server or a custom transport may also request certificates. */
function mayHaveCertificates({ listen, transport }: PeerOptions): boolean {
  return transport !== undefined || listen?.server !== undefined || listen?.tls !== undefined;
}

function checkPeers(name: string, peers: unknown, anyScheme: boolean): void {
  if (!isObject(peers)) {
    throw invalid(
      'cluster.peers',
      `must be an object of names and addresses such as ${peersExample}, not ${shown(peers)}`,
    );
  }
  const entries = Object.entries(peers);
  if (entries.length === 0 || entries.length > peersMax)
    throw invalid('cluster.peers', `must list 1 to ${peersMax} peers, not ${entries.length}`);
  const seen = new Map<string, string>();
  for (const [peer, url] of entries) {
    checkName(`cluster.peers.${peer}`, peer);
    checkUrl(`cluster.peers.${peer}`, url, anyScheme);
    const other = seen.get(url);
    if (other !== undefined) throw invalid(`cluster.peers.${peer}`, `has the same address as '${other}'`);
    seen.set(url, peer);
  }
  if (!Object.hasOwn(peers, name))
    throw invalid('name', `'${name}' is not in cluster.peers, which lists ${entries.map(([peer]) => peer).join(', ')}`);
}

function checkUrl(argument: string, url: unknown, anyScheme: boolean): asserts url is string {
  if (typeof url !== 'string')
    throw invalid(argument, `must be an address such as ws://127.0.0.1:7001, not ${shown(url)}`);
  if (!isUrl(url, anyScheme))
    throw invalid(argument, `is no ${anyScheme ? '' : 'ws:// or wss:// '}address: ${url}${meant(url)}`);
}

/** Refuses insecure addresses before the transport does, so that the error names the peer's option. */
function checkReach({ name, advertise, cluster, listen, transport }: PeerOptions): void {
  if (transport !== undefined || cluster.insecure === true || cluster.lenient === true) return;
  const proves = cluster.secret !== undefined || asksForCertificates(listen);
  const missing = proves ? 'without TLS' : 'without a cluster.secret to authenticate peers';
  const open = `beyond this machine, ${missing}: see docs/operations/security.md, or set cluster.insecure to allow it`;
  const isLocal = (url: string): boolean => listen?.streams === undefined && isLoopback(new URL(url).hostname);
  const isOpen = (url: string): boolean => !isLocal(url) && !(proves && /^wss:/i.test(url));
  for (const [peer, url] of Object.entries(cluster.peers ?? {}))
    if (peer !== name && isOpen(url)) throw invalid(`cluster.peers.${peer}`, `${url} is ${open}`);
  for (const [at, url] of (cluster.join ?? []).entries())
    if (isOpen(url)) throw invalid(`cluster.join[${at}]`, `${url} is ${open}`);
  if (cluster.solo !== true && listen?.streams !== undefined && !(proves && listen.tls !== undefined))
    throw invalid('listen.streams', `may lead ${open}`);
  const host = listen?.host;
  if (cluster.solo !== true && host !== undefined && !isLoopback(host) && !(proves && listen?.tls !== undefined))
    throw invalid('listen.host', `${host} is ${open}`);
  if ((cluster.dns ?? cluster.discovery) !== undefined && advertise !== undefined && isOpen(advertise))
    throw invalid('advertise', `${advertise} is ${open}`);
}

/** Loopback protects neither an application's server, which a proxy may publish, nor the limits of accounts. */
function checkCredentials({ cluster, listen, clients = {} }: PeerOptions): void {
  if (listen === undefined || cluster.solo === true || cluster.insecure === true || cluster.lenient === true) return;
  if (cluster.secret !== undefined || (asksForCertificates(listen) && hasCertificate(listen.tls))) return;
  const remedies = 'run `coterie secret` for one, use mutual TLS, or set cluster.insecure to allow it';
  if (listen.server !== undefined)
    throw invalid('cluster.secret', `is required with listen.server, or its visitors have full access: ${remedies}`);
  if (Object.keys(clients).length > 0)
    throw invalid(
      'cluster.secret',
      `is required with clients, or a client without a name has full access: ${remedies}`,
    );
}

function hasCertificate(tls: ListenOptions['tls']): boolean {
  return typeof tls === 'object' && (tls.cert ?? tls.certFile ?? tls.pfx) !== undefined;
}

/** Whether mutual TLS is on, which requires a certificate authority. */
export function asksForCertificates(listen: ListenOptions | undefined): boolean {
  if (typeof listen?.tls !== 'object' || (listen.tls?.ca === undefined && listen.tls?.caFile === undefined))
    return false;
  // An application's server has its own `requestCert` setting, which its type does not declare.
  return listen.server === undefined || (listen.server as { requestCert?: boolean }).requestCert === true;
}

function checkListen(options: PeerOptions): void {
  const solo = options.cluster.solo === true;
  if (options.transport !== undefined) {
    if (options.listen !== undefined) throw invalid('listen', 'cannot be combined with transport');
    if (!isObject(options.transport) || typeof (options.transport as Partial<Transport>).start !== 'function') {
      throw invalid('transport', `must be a Transport, not ${shown(options.transport)}`);
    }
    return;
  }
  if (options.listen === undefined) {
    if (!solo)
      throw invalid(
        'listen',
        "is required unless cluster.solo is set: { port: 7001 }, or { server, path } to share the application's server",
      );
    return;
  }
  const listen: unknown = options.listen;
  if (!isObject(listen)) {
    throw invalid('listen', `must be an object such as { port: 7001 }, not ${shown(listen)}`);
  }
  checkOptionNames('listen.', listen, knownOfListen satisfies Record<keyof ListenOptions, unknown>);
  checkTls(listen['tls'], listen['server'] === undefined);
  if (listen['origins'] !== undefined && !Array.isArray(listen['origins']))
    throw invalid('listen.origins', `must be a list such as ['https://app.example'], not ${shown(listen['origins'])}`);
  checkTransportLimits(listen['limits']);
  if (listen['streams'] !== undefined) checkStreams(listen);
  if (listen['server'] !== undefined) {
    // With a path, the intent is clear and the port is ignored.
    if (listen['port'] !== undefined && listen['path'] === undefined)
      throw invalid('listen', "takes either port, or server and path: the application's server already has a port");
    if (typeof listen['path'] !== 'string' || !listen['path'].startsWith('/'))
      throw invalid('listen.path', `must be a path that begins with '/', not ${shown(listen['path'])}`);
    return;
  }
  const port = listen['port'];
  if (listen['streams'] === undefined && !isWhole(port, 0, 65535)) {
    throw invalid('listen.port', `must be a whole number from 0 to 65535, not ${shown(port)}${numberHint(port)}`);
  }
  if (listen['host'] !== undefined && typeof listen['host'] !== 'string')
    throw invalid('listen.host', `must be a string, not ${shown(listen['host'])}`);
}

function checkTransportLimits(limits: unknown = {}): void {
  if (!isObject(limits)) throw invalid('listen.limits', 'must be an object of numbers');
  const defaults = completeLimits({});
  checkOptionNames('listen.limits.', limits, { ...defaults });
  // The limits of writes and batches assume the default. An entry that fits no frame could never be replicated.
  if (completeLimits(limits, 'listen.limits').maxFrameBytes < defaults.maxFrameBytes)
    throw invalid('listen.limits.maxFrameBytes', `must be at least ${defaults.maxFrameBytes}, for the largest writes`);
}

function isUrl(text: string, anyScheme: boolean): boolean {
  return parseUrl(text) !== undefined && (anyScheme || ['ws:', 'wss:'].includes(new URL(text).protocol));
}

/** Suggests a correction for an address without `ws://`. */
function meant(url: string): string {
  const rest = url.replace(/^(https?|tcp):\/\//i, '');
  const corrected = `${/^https:/i.test(url) ? 'wss' : 'ws'}://${rest}`;
  return isUrl(corrected, false) && /:\d+/.test(rest) ? `; did you mean ${corrected}?` : '';
}

function checkOptionalString(argument: string, value: unknown): void {
  if (value !== undefined && (typeof value !== 'string' || value === ''))
    throw invalid(argument, `must be a non-empty string, not ${shown(value)}`);
}
