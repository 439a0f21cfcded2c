import { CoterieError } from '@coterie/errors';
import { guardedLogger, type Logger } from '@coterie/kv';
import { heldLevel, newestFeatureLevel } from '@coterie/kv/commands';
import type { Transport } from '@coterie/raft';
import { inRootContext, SystemClock, systemRandom, systemTurns, systemWall } from '@coterie/system';
import { WsTransport } from '@coterie/transport-ws';
import type { Peer } from './api/peer.js';
import { PeerEngine } from './calls/peer-engine.js';
import { PeerGatewayEngine } from './calls/peer-gateway-engine.js';
import { PeerHandle } from './calls/peer-handle.js';
import { ClientServer } from './clients/client-server.js';
import { withGatewayHost } from './clients/gateway-host.js';
import { diskStorage, memoryStorage } from './data-dir/port-storage.js';
import { configuredDiscovery, type ConfiguredDiscovery } from './discovery/configured-source.js';
import { completeOptions } from './discovery/replica-defaults.js';
import { EngineMeter } from './metrics/engine-meter.js';
import { autopilotOf, warnOfIgnoredOptions } from './options/ignored-options.js';
import { keptHistory } from './options/auto-compact.js';
import { advertisedUrl } from './options/join-options.js';
import { resolvePeerLimits } from './options/peer-limits.js';
import { asksForCertificates, type PeerOptions, type ReplicaOptions } from './options/peer-options.js';

/**
 * Opens a cluster member in this process.
 *
 * Resolves once its data is open and it is listening, without waiting for other peers. Calls made before a leader is
 * elected wait for one.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT before anything is opened; ERR_DATA_DIR_MISMATCH, ERR_DATA_DIR_IN_USE or
 *   ERR_LISTEN before anything is written; ERR_CORRUPT, ERR_STORAGE
 */
export function openPeer(options: PeerOptions | ReplicaOptions): Promise<Peer> {
  return inRootContext(() => openPeerHandle(options));
}

async function openPeerHandle(options: PeerOptions | ReplicaOptions): Promise<Peer> {
  const open = await openPeerEngine(options);
  const closeTimeoutMs = options.closeTimeoutMs ?? 5000;
  const peer = new PeerHandle({
    name: open.engine.status.name,
    engine: open.engine,
    limits: open.limits,
    closeTimeoutMs,
    initial: open.engine.status,
    onHandlerError: (error) => {
      open.logger.error({ error: String(error) }, 'an onClose handler failed');
    },
    keepAlive: (on) => {
      open.keepAlive(on);
    },
  });
  return withGatewayHost(peer, {
    engine: new PeerGatewayEngine(open.engine),
    accounts: { ...options.clients },
    secrets: [options.cluster.secret ?? []].flat(),
    url: options.advertise ?? options.cluster.peers?.[peer.name] ?? '',
    logger: open.logger,
  });
}

/** An open peer without its handle, for handles in other threads and for tests of the engine boundary. */
export interface OpenEngine {
  readonly engine: PeerEngine;
  readonly limits: ReturnType<typeof resolvePeerLimits>['kv'];
  /** The application's logger, or a silent one. Never throws. */
  readonly logger: Logger;
  keepAlive(on: boolean): void;
}

/** Like {@link openPeer}, but returns the engine instead of a handle. */
export async function openPeerEngine(given: PeerOptions | ReplicaOptions): Promise<OpenEngine> {
  const options = await completeOptions(given);
  const { name, cluster } = options;
  const peers = cluster.peers ?? (cluster.solo === true ? { [name]: '' } : {});
  const url = advertisedUrl(options);
  const join = cluster.join && [...cluster.join];
  const discovery = configuredDiscovery(cluster);
  // A single peer grants no leader leases. With the option on, it would still wait for them to expire.
  const leaseReads =
    (Object.keys(peers).length > 1 || (join ?? discovery) !== undefined) && options.leaseReads === true;
  const limits = resolvePeerLimits(options.limits, { ...options, leaseReads });
  const ownClock = new SystemClock();
  const logger = guardedLogger(options.logger);
  warnOfIgnoredOptions(options, logger);
  const autopilot = autopilotOf(options, logger);
  const clients = new ClientServer(options.clients, logger, cluster.secret !== undefined);
  const transport =
    cluster.solo === true ? undefined : (options.transport ?? wsTransport(options, clients, logger, discovery));
  const storage =
    options.dataDir === undefined ? memoryStorage() : diskStorage(options.dataDir, limits.checkpointBytes);
  const clock = options.clock ?? ownClock;
  const { electionTimeoutMs } = limits.node;
  const meter = new EngineMeter({ clock, logger, electionTimeoutMs, dataDir: options.dataDir, transport });
  const engine = new PeerEngine({
    name,
    clusterId: cluster.id,
    ...{ url, peers: { ...peers }, join: join && (() => join), discovery: discovery?.parts },
    ...{ learner: options.learner ?? cluster.learner, zone: options.zone, autopilot },
    ...{ joinTimeoutMs: options.limits?.['joinTimeoutMs'], clientNames: Object.keys(options.clients ?? {}) },
    ports: { clock, turns: systemTurns, wall: systemWall, random: systemRandom },
    storage,
    ...(transport === undefined ? {} : { transport }),
    options: limits.node,
    ...(limits.core === undefined ? {} : { core: limits.core }),
    limits: limits.kv,
    history: keptHistory(options, limits.history),
    integrity: { scrub: limits.scrub },
    featureLevel: newestFeatureLevel,
    featureLevelMax: heldLevel(options.featureLevelMax),
    requestTimeoutMs: options.requestTimeoutMs ?? 10_000,
    patient: options.requestTimeoutMs === undefined,
    closeTimeoutMs: options.closeTimeoutMs ?? 5000,
    logger,
    meter,
    observer: (event) => meter.raft.observe(event),
  });
  await storage.untilLeft();
  clients.open(engine);
  await engine.start();
  meter.runUntil(engine.stopped(null, {}));
  const keepAlive = (on: boolean): void => {
    for (const each of holdsProcess(transport) ? [ownClock, transport] : [ownClock]) {
      if (on) each.ref();
      else each.unref();
    }
  };
  return { engine, limits: limits.kv, logger, keepAlive };
}

/** Whether a transport has `ref` and `unref`, as `WsTransport` does. */
function holdsProcess(transport: Transport | undefined): transport is Transport & Pick<SystemClock, 'ref' | 'unref'> {
  const { ref, unref } = (transport ?? {}) as Partial<Pick<SystemClock, 'ref' | 'unref'>>;
  return typeof ref === 'function' && typeof unref === 'function';
}

function wsTransport(
  options: PeerOptions,
  clients: ClientServer,
  logger: Logger,
  discovery?: ConfiguredDiscovery,
): Transport {
  const { listen } = options;
  if (listen === undefined) {
    throw new CoterieError('ERR_INVALID_ARGUMENT', { message: 'listen is required', argument: 'listen' });
  }
  const { tls, origins } = listen;
  const { secret, lenient, insecure } = options.cluster;
  const served = tls === undefined ? undefined : { ...tls, requestCert: asksForCertificates(listen) };
  return new WsTransport({
    listen:
      listen.server === undefined
        ? { port: listen.port, host: listen.host, tls: served }
        : { server: listen.server, path: listen.path },
    ...{ tls, origins, checkNames: true, lenient: lenient === true, insecure: insecure === true },
    secrets: typeof secret === 'string' ? [secret] : secret,
    ...discovery?.dialling,
    clients,
    logger,
    random: systemRandom,
  });
}
