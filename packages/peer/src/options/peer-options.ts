import { invalid } from '@coterie/errors';
import { checkMethods, checkName, checkOptionNames, shown, type Logger } from '@coterie/kv';
import { heldLevel } from '@coterie/kv/commands';
import type { Clock, Transport } from '@coterie/raft';
import { isLoopback, type CertificateFiles } from '@coterie/transport-ws';
import type { Server as HttpServer } from 'node:http';
import type { Server as HttpsServer } from 'node:https';
import type { SecureContextOptions } from 'node:tls';
import type { AutopilotOptions } from './autopilot-options.js';
import { checkClients, type ClientAccount } from './client-accounts.js';
import { checkDiscoveryOptions, type DiscoveryService } from './discovery-options.js';
import { checkJoin, checkRole } from './join-options.js';
import { checkThread, type ThreadOptions } from './thread-options.js';
import { checkSecretMode, checkTls } from './tls-options.js';
import { checkedSecrets, isObject, votersMax } from './value-checks.js';

interface ClusterBase {
  /** The cluster's name. Peers with another id are refused. */
  id: string;
  /**
   * The shared secret that authenticates peers, at least 16 characters long, or 32 with `listen.tls: 'secret'`. It is
   * never transmitted. List two during rotation.
   */
  secret?: string | readonly string[] | undefined;
  /**
   * Also accepts peers without TLS or the secret, for securing a running cluster (`docs/security.md`). Default false.
   */
  lenient?: boolean | undefined;
  /** Allows non-loopback addresses without TLS or without a secret. Default false. */
  insecure?: boolean | undefined;
  /** With `dns` or `discovery`: the number of founders, 1 to 9. Without it, the peer only joins an existing cluster. */
  expect?: number | undefined;
  /** With `dns`: the DNS servers to use instead of the system's, as IP addresses with optional ports. */
  dnsServers?: readonly string[] | undefined;
  /** The same as {@link PeerOptions.learner}. */
  learner?: boolean | undefined;
}

/**
 * The cluster to belong to: a static list (`peers`), the addresses of members to join through (`join`), a DNS name
 * (`dns`), a discovery service (`discovery`), or a single peer (`solo`). With `join`, also beside `peers`, an empty
 * data directory never bootstraps a cluster. See `docs/cluster-formation.md` for `dns` and `discovery`.
 */
export type ClusterOptions = ClusterBase &
  (
    | {
        peers: Readonly<Record<string, string>>;
        join?: readonly string[] | undefined;
        dns?: undefined;
        discovery?: undefined;
        solo?: undefined;
      }
    | { join: readonly string[]; peers?: undefined; dns?: undefined; discovery?: undefined; solo?: undefined }
    | { dns: string; peers?: undefined; join?: undefined; discovery?: undefined; solo?: undefined }
    | { discovery: DiscoveryService; peers?: undefined; join?: undefined; dns?: undefined; solo?: undefined }
    | { solo: true; peers?: undefined; join?: undefined; dns?: undefined; discovery?: undefined }
  );

interface ListenBase<Tls> {
  /**
   * `'secret'` encrypts connections without certificates, and `cluster.secret` authenticates both ends.
   *
   * Otherwise the certificate and key, as PEM (`cert`, `key`) or as files that can be renewed (`certFile`, `keyFile`).
   * `ca` or `caFile` enables mutual TLS: both ends must present a certificate from that authority.
   *
   * With `server`, these settings apply to outgoing connections. Incoming connections are asked for a certificate only
   * if the server was created with `requestCert`.
   */
  tls?: (SecureContextOptions & CertificateFiles) | Tls | undefined;
  /** Browser origins that may connect, such as `https://app.example`. Default: none. */
  origins?: readonly string[] | undefined;
}

/** Where the peer listens: on its own port, or on a path of the application's server. */
export type ListenOptions<Tls extends 'secret' = 'secret'> = ListenBase<Tls> &
  (
    | { port: number; host?: string | undefined; server?: undefined; path?: undefined }
    | { server: HttpServer | HttpsServer; path: string; port?: undefined; host?: undefined }
  );

/** Options of {@link openPeer}. `undefined` selects the default. */
export interface PeerOptions<Tls extends 'secret' = 'secret'> {
  /** The member's name. It must be unique in the cluster and stable across restarts. */
  name: string;
  /** The data directory. Without it, all data is in memory, and a restart wipes this member. */
  dataDir?: string | undefined;
  listen?: ListenOptions<Tls> | undefined;
  /** A custom transport, used instead of `listen`. */
  transport?: Transport | undefined;
  /** The address that other peers dial. Default: this peer's URL in `cluster.peers`, or else from `listen`. */
  advertise?: string | undefined;
  /** Joins as a learner, and is not promoted automatically. A learner has all data but does not vote. Default false. */
  learner?: boolean | undefined;
  /** The member's failure domain, such as an availability zone. It is shown in `members.list()`. */
  zone?: string | undefined;
  cluster: ClusterOptions;
  /**
   * Named remote clients and their permissions. Must be identical on all members. A client without a name authenticates
   * like a peer and has full access. See `docs/clients.md`.
   */
  clients?: Readonly<Record<string, ClientAccount>> | undefined;
  /** The leader's heartbeat interval, in ms. Default: a tenth of `electionTimeoutMs`. */
  heartbeatMs?: number | undefined;
  /** A follower campaigns after one to two of these timeouts without a leader, in ms. Default 1,000. */
  electionTimeoutMs?: number | undefined;
  /**
   * Enables lease reads: while the leader holds a valid lease, reads with `consistency: 'lease'` need no round trip.
   * Default false.
   *
   * This assumes that clocks run at about the same rate and never pause, as they can on suspend or in a paused virtual
   * machine (see `docs/adr/0005-leases-and-preference.md`). Before you disable it or shorten the election timeout, keep
   * the peer stopped for the old election timeout.
   */
  leaseReads?: boolean | undefined;
  /** The tolerated clock rate difference between peers for `leaseReads`, in percent. Default 10. */
  leaseDriftPercent?: number | undefined;
  /** A healthy, caught-up peer with a higher priority is preferred as leader. Default 0, at most 100. */
  leaderPriority?: number | undefined;
  /**
   * The default `timeoutMs` of reads and writes. Default 10,000. If this option is unset, the timeout of a queued write
   * restarts whenever a write ahead of it completes.
   */
  requestTimeoutMs?: number | undefined;
  /** `close()` always resolves within this many ms. Default 5,000. */
  closeTimeoutMs?: number | undefined;
  /**
   * Caps the feature level so that an upgrade can be rolled back (`docs/upgrading.md`). The cluster does not rise above
   * the lowest `featureLevelMax` of its members. A level already reached is never lowered. Default: the newest level
   * that this build supports.
   */
  featureLevelMax?: number | undefined;
  /**
   * Whether this peer compacts old history while it leads. Default true. With `false` on every member, history grows
   * until `compact()` is called, as in etcd.
   */
  autoCompact?: boolean | undefined;
  /**
   * Runs Raft, the store and the network in a worker thread, so that a blocked event loop does not stall the cluster.
   * Default false. See `docs/engine-thread.md`.
   */
  thread?: boolean | ThreadOptions | undefined;
  logger?: Logger | undefined;
  clock?: Clock | undefined;
  limits?: Readonly<Record<string, number | undefined>> | undefined;
  /**
   * Maintains the set of voters, and removes dead members (`docs/autopilot.md`). Default: on with `cluster.dns` and
   * `cluster.discovery`, otherwise off. With a static list, invalid values only cause a warning.
   */
  autopilot?: boolean | AutopilotOptions | Readonly<Record<string, unknown>> | undefined;
}

/**
 * Options of {@link openPeer} that all replicas can share, with `cluster.dns`, `cluster.discovery` or `cluster.join`.
 */
export interface ReplicaOptions<Tls extends 'secret' = 'secret'> extends Omit<PeerOptions<Tls>, 'name'> {
  /** Default: the name in `dataDir`, or else the host name followed by the listening address and port. */
  name?: string | undefined;
  cluster: ClusterOptions & { peers?: undefined; solo?: undefined };
}

/** Typed by the interfaces, so that a new option cannot be missing here. */
const known: {
  readonly options: Readonly<Record<keyof PeerOptions, true>>;
  readonly cluster: Readonly<Record<keyof ClusterOptions, true>>;
  readonly listen: Readonly<Record<keyof ListenOptions, true>>;
} = {
  options: {
    ...{ name: true, dataDir: true, listen: true, transport: true, advertise: true, cluster: true, clock: true },
    ...{ heartbeatMs: true, electionTimeoutMs: true, requestTimeoutMs: true, closeTimeoutMs: true, logger: true },
    ...{ leaseReads: true, leaseDriftPercent: true, leaderPriority: true, limits: true, autopilot: true },
    ...{ featureLevelMax: true, autoCompact: true, clients: true, learner: true, zone: true, thread: true },
  },
  cluster: {
    ...{ id: true, secret: true, lenient: true, insecure: true, learner: true },
    ...{ peers: true, join: true, dns: true, discovery: true, solo: true, expect: true, dnsServers: true },
  },
  listen: { port: true, host: true, tls: true, origins: true, server: true, path: true },
};

/** Examples for error messages. */
const aloneExample = "{ id: 'orders', solo: true }";
const peersExample = "{ a: 'ws://127.0.0.1:7001', b: 'ws://127.0.0.1:7002' }";
const listExample = `{ id: 'orders', peers: ${peersExample} }`;

/** The most peers in a static list. All of them vote. */
export const peersMax: number = votersMax;

/**
 * Checks everything before anything is opened, written or bound.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT that names the option
 */
export function checkPeerOptions(options: PeerOptions): void {
  if (!isObject(options)) {
    throw invalid(
      'options',
      `must be an object such as { name: 'a', cluster: ${aloneExample} }, not ${shown(options)}`,
    );
  }
  checkOptionNames('', options, known.options);
  checkName('name', options.name);
  checkOptionalString('dataDir', options.dataDir);
  if (options.dataDir?.includes('\0') === true) throw invalid('dataDir', 'must be a path without NUL characters');
  checkOptionalString('advertise', options.advertise);
  checkAdvertise(options);
  checkMethods('clock', options.clock, ['now', 'setInterval', 'clearInterval']);
  checkMethods('logger', options.logger, ['debug', 'info', 'warn', 'error']);
  for (const name of ['heartbeatMs', 'electionTimeoutMs', 'requestTimeoutMs', 'closeTimeoutMs'] as const) {
    const value: unknown = options[name];
    if (
      value !== undefined &&
      (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 1 || value > 2 ** 31 - 1)
    ) {
      throw invalid(name, `must be a whole number of ms from 1 to ${2 ** 31 - 1}, not ${shown(value)}`);
    }
  }
  if (options.leaseReads !== undefined && typeof options.leaseReads !== 'boolean') {
    throw invalid('leaseReads', `must be a boolean, not ${shown(options.leaseReads)}`);
  }
  heldLevel(options.featureLevelMax);
  checkLimits(options.limits);
  checkCluster(options);
  checkRole(options);
  checkClients(options.clients, options.cluster.secret, mayHaveCertificates(options));
  checkListen(options);
  checkSecretMode(options);
  checkReach(options);
  checkThread(options);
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
    if (value !== undefined && (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 1)) {
      throw invalid(`limits.${name}`, 'must be a positive whole number');
    }
  }
}

function checkCluster(options: PeerOptions): void {
  const cluster: unknown = options.cluster;
  if (!isObject(cluster)) {
    throw invalid('cluster', `must be an object such as ${aloneExample} or ${listExample}, not ${shown(cluster)}`);
  }
  checkOptionNames('cluster.', cluster, known.cluster);
  checkName('cluster.id', cluster['id']);
  const ways = ['peers', 'join', 'dns', 'discovery', 'solo'].filter((way) => cluster[way] !== undefined);
  if (ways.length === 0)
    throw invalid('cluster', `needs peers, join, dns, discovery or solo: ${listExample}, or ${aloneExample}`);
  if (ways.length > 1 && ways.join() !== 'peers,join') throw invalid('cluster', `takes only one of ${ways.join(', ')}`);
  checkDiscoveryOptions(cluster);
  checkedSecrets('cluster.secret', cluster['secret']);
  if (cluster['lenient'] !== undefined && typeof cluster['lenient'] !== 'boolean')
    throw invalid('cluster.lenient', `must be a boolean, not ${shown(cluster['lenient'])}`);
  if (cluster['lenient'] === true && cluster['secret'] === undefined && options.listen?.tls === undefined)
    throw invalid('cluster.lenient', 'is only for migrating to cluster.secret or listen.tls: set one of them');
  if (cluster['secret'] !== undefined && options.transport !== undefined)
    throw invalid('cluster.secret', 'has no effect with transport: a custom transport must do its own authentication');
  if (ways[0] === 'solo') {
    if (cluster['solo'] !== true)
      throw invalid('cluster.solo', `must be true or omitted, not ${shown(cluster['solo'])}`);
    return;
  }
  const anyScheme = options.transport !== undefined;
  if (ways.includes('join'))
    checkJoin(cluster['join'], options.transport, (argument, url) => checkUrl(argument, url, anyScheme));
  if (ways.includes('peers')) checkPeers(options.name, cluster['peers'], anyScheme);
  if (ways[0] === 'dns' || ways[0] === 'discovery') checkCanDiscover(`cluster.${ways[0]}`, options);
}

/** Discovered peers are not listed anywhere, so they need requests and the right to join. */
function checkCanDiscover(argument: string, { cluster, listen, transport }: PeerOptions): void {
  if (typeof transport?.start === 'function' && (transport.request === undefined || transport.setSelf === undefined))
    throw invalid(argument, 'needs a transport with the methods request and setSelf');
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
  const open = `beyond this machine, ${missing}: see docs/security.md, or set cluster.insecure to allow it`;
  const isOpen = (url: string): boolean => !isLoopback(new URL(url).hostname) && !(proves && /^wss:/i.test(url));
  for (const [peer, url] of Object.entries(cluster.peers ?? {}))
    if (peer !== name && isOpen(url)) throw invalid(`cluster.peers.${peer}`, `${url} is ${open}`);
  for (const [at, url] of (cluster.join ?? []).entries())
    if (isOpen(url)) throw invalid(`cluster.join[${at}]`, `${url} is ${open}`);
  const host = listen?.host;
  if (cluster.solo !== true && host !== undefined && !isLoopback(host) && !(proves && listen?.tls !== undefined))
    throw invalid('listen.host', `${host} is ${open}`);
  if ((cluster.dns ?? cluster.discovery) !== undefined && advertise !== undefined && isOpen(advertise))
    throw invalid('advertise', `${advertise} is ${open}`);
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
  checkOptionNames('listen.', listen, known.listen);
  checkTls(listen['tls'], listen['server'] === undefined);
  if (listen['origins'] !== undefined && !Array.isArray(listen['origins']))
    throw invalid('listen.origins', `must be a list such as ['https://app.example'], not ${shown(listen['origins'])}`);
  if (listen['server'] !== undefined) {
    // With a path, the intent is clear and the port is ignored.
    if (listen['port'] !== undefined && listen['path'] === undefined)
      throw invalid('listen', "takes either port, or server and path: the application's server already has a port");
    if (typeof listen['path'] !== 'string' || !listen['path'].startsWith('/'))
      throw invalid('listen.path', `must be a path that begins with '/', not ${shown(listen['path'])}`);
    return;
  }
  const port = listen['port'];
  if (typeof port !== 'number' || !Number.isInteger(port) || port < 0 || port > 65535) {
    throw invalid('listen.port', `must be a whole number from 0 to 65535, not ${shown(port)}${asNumber(port)}`);
  }
  if (listen['host'] !== undefined && typeof listen['host'] !== 'string')
    throw invalid('listen.host', `must be a string, not ${shown(listen['host'])}`);
}

function isUrl(text: string, anyScheme: boolean): boolean {
  let url: URL;
  try {
    url = new URL(text);
  } catch {
    return false;
  }
  return anyScheme || url.protocol === 'ws:' || url.protocol === 'wss:';
}

/** Suggests a correction for an address without `ws://`. */
function meant(url: string): string {
  const rest = url.replace(/^(https?|tcp):\/\//i, '');
  const corrected = `${/^https:/i.test(url) ? 'wss' : 'ws'}://${rest}`;
  return isUrl(corrected, false) && /:\d+/.test(rest) ? `; did you mean ${corrected}?` : '';
}

/** Ports often come from environment variables, which are strings. */
function asNumber(port: unknown): string {
  return typeof port === 'string' && /^\d+$/.test(port) ? ': make it a number with Number()' : '';
}

function checkOptionalString(argument: string, value: unknown): void {
  if (value !== undefined && (typeof value !== 'string' || value === ''))
    throw invalid(argument, `must be a non-empty string, not ${shown(value)}`);
}
