import { isIPv6 } from 'node:net';
import { hostname } from 'node:os';
import type { Peer } from '@coterie/peer';
import { gatewayHostOf, type GatewayEngine } from '@coterie/peer/gateway';
import { parseUrl } from '@coterie/system';
import { Authenticator } from './access/authenticator.js';
import { defaultControl } from './call.js';
import { settingsOf, type EtcdOptions, type Settings } from './options.js';
import { Dispatcher } from './server/dispatcher.js';
import { GrpcTransport } from './server/grpc-transport.js';
import { JsonTransport } from './server/json-transport.js';
import { Listener } from './server/listener.js';
import { routesOf } from './services/routes.js';

/** A running etcd gateway. It keeps the process alive until it is closed. */
export interface EtcdGateway extends AsyncDisposable {
  /** The port that it listens on. */
  readonly port: number;
  /** The endpoint for clients, such as `http://127.0.0.1:2379`. */
  readonly url: string;
  /**
   * Stops listening and ends streams and waiting calls, so that clients move to another member. Other
   * calls get one second to finish. The peer stays open. Idempotent.
   */
  close(): Promise<void>;
}

const closeGraceMs = 1_000;

/** The advertised URLs of each peer's open gateways. */
const advertised = new WeakMap<GatewayEngine, Map<Settings, readonly string[]>>();

/**
 * Serves the etcd v3 API for a peer, as gRPC and JSON on one port. Resolves once it listens, without waiting for a
 * leader. The gateway closes with the peer.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT, also if neither `open` nor any kind of authentication is configured;
 *   ERR_LISTEN; ERR_CLOSED if the peer is closed
 */
export async function serveEtcd(peer: Peer, options: EtcdOptions = {}): Promise<EtcdGateway> {
  const host = gatewayHostOf(peer);
  const { engine, logger } = host;
  const settings = settingsOf(options);
  const authenticator = new Authenticator(host, settings);
  const stopping = new AbortController();
  const routes = routesOf(host, settings, authenticator, stopping.signal);
  const dispatcher = new Dispatcher(peer, authenticator, settings, host);
  const http1 = new JsonTransport(routes.json, dispatcher, settings);
  const http2 = new GrpcTransport(routes.grpc, dispatcher, settings.limits, http1);
  let listener: Listener | undefined;
  let hook: Disposable | undefined;
  let closing: Promise<void> | undefined;
  const stop = async (): Promise<void> => {
    hook?.[Symbol.dispose]();
    stopping.abort();
    const closed = listener?.close(closeGraceMs);
    for (const part of [dispatcher, http2, http1]) part.close();
    await Promise.allSettled([closed, advertise(engine, settings, [])]);
  };
  const close = (): Promise<void> => (closing ??= stop());
  try {
    listener = new Listener(settings, { http2, http1 }, logger);
    const { port, address } = await listener.listen();
    hook = peer.onClose(close);
    // A removed or failed peer runs no hooks until the application closes it.
    void peer.closed.then(close);
    const name = address === '0.0.0.0' || address === '::' ? ownHost(host.url) : settings.host;
    const url = `${settings.tls === undefined ? 'http' : 'https'}://${isIPv6(name) ? `[${name}]` : name}:${port}`;
    await advertise(engine, settings, settings.advertise.length > 0 ? settings.advertise : [url]);
    // Members exchange their URLs once a leader is known, so that each can still list another that fails later.
    engine
      .roster({ consistency: 'linearizable', poll: true }, { timeoutMs: 0, signal: stopping.signal })
      .catch(() => undefined);
    return { port, url, close, [Symbol.asyncDispose]: close };
  } catch (error) {
    await close();
    throw error;
  }
}

/** A wildcard address cannot be dialed. Clients most likely reach this machine as other peers do. */
function ownHost(peerUrl: string): string {
  return (parseUrl(peerUrl)?.hostname ?? '') || hostname();
}

function advertise(engine: GatewayEngine, gateway: Settings, urls: readonly string[]): Promise<unknown> {
  const gateways = advertised.get(engine) ?? new Map<Settings, readonly string[]>();
  advertised.set(engine, gateways);
  if (urls.length > 0) gateways.set(gateway, urls);
  else gateways.delete(gateway);
  return engine.advertise({ urls: [...new Set([...gateways.values()].flat())] }, defaultControl);
}
