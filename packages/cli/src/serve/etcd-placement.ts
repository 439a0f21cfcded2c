import { connect } from '@coterie/client';
import { hasCode, invalid } from '@coterie/errors';
import type { Logger } from '@coterie/kv';
import { inspectDataDir, type DataDirReport, type PeerOptions } from '@coterie/peer';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import {
  hostAndPort,
  isWildcard,
  listenAddressFor,
  loopback,
  memberUrl,
  parseEndpoint,
  type Endpoint,
} from './addresses.js';
import { availablePort } from './http-listener.js';
import { certificateFiles, defaultName, usesSecretTls, type Placement } from './placement.js';
import type { Settings } from './settings.js';

const defaultToken = 'etcd-cluster';
const defaultPeerPort = 2380;
const probeTimeoutMs = 3_000;

/**
 * The placement from etcd's flags, with etcd's defaults. As in etcd, the `--initial-*` flags apply only until the data
 * directory belongs to a member, so a start command may drop or change them afterwards.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export async function etcdPlacement(settings: Settings, logger: Logger): Promise<Placement> {
  const name = settings.text('name') ?? defaultName;
  const dataDir = settings.path('data-dir') ?? `${name}.etcd`;
  const state = settings.choice('initial-cluster-state', ['new', 'existing']) ?? 'new';
  const initial = initialCluster(settings);
  // If the directory cannot be inspected, `openPeer` reports why, or repairs it.
  const stored = await inspectDataDir({ dataDir }).catch((): DataDirReport | undefined => undefined);
  const storedUrls = new Map(stored?.members.flatMap((each) => (each.url === '' ? [] : [[each.name, each.url]])));
  if (storedUrls.size === 0 && initial?.has(name) === false) {
    const names = [...initial.keys()].join(', ');
    throw invalid(settings.origin('name'), `'${name}' is not in ${settings.origin('initial-cluster')}: ${names}`);
  }
  const [advertised] = settings.list('initial-advertise-peer-urls') ?? [];
  const known =
    storedUrls.get(name) ??
    initial?.get(name) ??
    (advertised === undefined ? undefined : soleMemberUrl(settings.origin('initial-advertise-peer-urls'), advertised));
  const { tls: secure, ...listen } = await peerEndpoint(settings, known, logger);
  const dialed = isWildcard(listen.host) ? { ...listen, host: loopback } : listen;
  const advertise = known ?? `${secure ? 'wss' : 'ws'}://${hostAndPort(dialed)}`;
  const token = settings.text('initial-cluster-token');
  const clusterId = settings.text('cluster') ?? stored?.clusterId ?? token ?? defaultToken;
  if (token !== undefined && token !== clusterId && clusterId === stored?.clusterId) {
    const ignored = `${settings.origin('initial-cluster-token')} '${token}' is ignored`;
    const reason = `${dataDir} has the cluster id '${clusterId}', so new members with this token cannot join`;
    const remedy = `Start every member with the token '${clusterId}', or restore with --cluster ${token}`;
    logger.warn({}, `${ignored}: ${reason}. ${remedy}`);
  }
  const placement = { name, dataDir, listen, advertise, tls: peerTls(settings, secure), clusterId };
  if (storedUrls.size > 0) return { ...placement, join: [...storedUrls.values()] };
  if (state === 'new') return { ...placement, peers: Object.fromEntries(initial ?? [[name, advertise]]) };
  const others = [...(initial ?? [])].flatMap(([each, url]) => (each === name ? [] : [url]));
  if (others.length > 0) return { ...placement, join: others };
  throw invalid(settings.origin('initial-cluster-state'), "'existing' needs the other members in --initial-cluster");
}

/** etcd lists a name once for each of its URLs. A member has one URL here, the first. */
function initialCluster(settings: Settings): ReadonlyMap<string, string> | undefined {
  const pairs = settings.pairs('initial-cluster');
  if (pairs === undefined) return undefined;
  const urls = new Map<string, string>();
  const urlOf = new Set(pairs.map(([name]) => name)).size === 1 ? soleMemberUrl : memberUrl;
  for (const [name, url] of pairs) if (!urls.has(name)) urls.set(name, urlOf(settings.origin('initial-cluster'), url));
  return urls;
}

/** Container commands for a single etcd member advertise 0.0.0.0. Dialing that address reaches loopback. */
function soleMemberUrl(origin: string, text: string): string {
  const { host, port, tls } = parseEndpoint(origin, text);
  return isWildcard(host) ? `${tls ? 'wss' : 'ws'}://${loopback}:${port}` : memberUrl(origin, text);
}

async function peerEndpoint(settings: Settings, url: string | undefined, logger: Logger): Promise<Endpoint> {
  const origin = settings.origin('listen-peer-urls');
  const own = url === undefined ? undefined : parseEndpoint(origin, url);
  const given = settings.list('listen-peer-urls')?.map((each) => parseEndpoint(origin, each)) ?? [];
  const chosen = given.find(({ host, port }) => host === own?.host && port === own.port) ?? given[0];
  if (chosen === undefined) {
    if (own !== undefined) {
      const authenticates = settings.has('secret', 'secret-file') || (own.tls && settings.has('peer-trusted-ca-file'));
      return { ...(await listenAddressFor(own, authenticates, origin)), tls: own.tls };
    }
    return { host: loopback, port: await availablePort({ host: loopback, port: defaultPeerPort }), tls: false };
  }
  if (given.length > 1) logger.warn({}, `${origin}: a member listens on one peer address, ${hostAndPort(chosen)}`);
  if (own !== undefined && own.tls !== chosen.tls)
    throw invalid(origin, `must use ${own.tls ? 'https' : 'http'}://, because other members dial ${url}`);
  return chosen.port === 0 ? { ...chosen, port: own?.port ?? (await availablePort(chosen)) } : chosen;
}

function peerTls(settings: Settings, secure: boolean): Placement['tls'] {
  if (usesSecretTls(settings)) return 'secret';
  // etcd ignores certificates on an http:// URL.
  if (!secure) return undefined;
  const tls = certificateFiles(settings, 'peer-cert-file', 'peer-key-file', 'peer-trusted-ca-file');
  if (tls === undefined) throw invalid('--peer-cert-file', 'and --peer-key-file are required for an https:// peer URL');
  if (settings.boolean('peer-client-cert-auth') === true && tls.caFile === undefined)
    throw invalid(settings.origin('peer-client-cert-auth'), 'needs --peer-trusted-ca-file');
  return tls;
}

/**
 * etcd needs no token to join, so `etcdctl member add` prints none. Here it is the cluster id. A wrong one is detected
 * before it is stored in the new data directory.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export async function checkToken(settings: Settings, { cluster, listen, dataDir }: PeerOptions): Promise<void> {
  if (cluster.join === undefined || existsSync(join(dataDir, 'IDENTITY'))) return;
  const { id, insecure } = cluster;
  const [secret] = [cluster.secret].flat();
  try {
    const options = { urls: cluster.join, cluster: { id, secret, insecure }, tls: listen?.tls };
    await (await connect({ ...options, logger: false, requestTimeoutMs: probeTimeoutMs })).close();
  } catch (error) {
    // The member itself reports any other problem, and keeps trying.
    if (!hasCode(error, 'ERR_INVALID_ARGUMENT') || error.argument !== 'cluster.id') return;
    const problem = `must be the token that the running cluster was started with, which is not '${id}'`;
    throw invalid(settings.origin('initial-cluster-token'), `${problem}: unlike etcd, a joining member needs it too`);
  }
}
