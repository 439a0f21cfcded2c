import { CoterieError } from '@coterie/errors';
import type { Logger } from '@coterie/kv';
import { answerAfterHalfClose, clearInterval, limitPipelining, paceRequests, setInterval } from '@coterie/system';
import { Credentials } from '@coterie/transport-ws/parts';
import type { CertificateFiles } from '@coterie/transport-ws';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createHttpsServer } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import type { TlsOptions } from 'node:tls';
import { hostAndPort, type Address } from './addresses.js';

/** Answers a request, or calls `next` if the path is not its own. */
export type HttpHandler = (request: IncomingMessage, response: ServerResponse, next: () => void) => unknown;

/** Scrapers and probes need few connections. The limit keeps file descriptors free for the store. */
const connectionsMax = 512;
/** Longer than proxies keep an idle connection, so that none sends a request on one that is closing. */
const idleMs = 300_000;
const certificateReloadMs = 10_000;

/** The certificate of a listener. Renewals are logged. */
export interface ListenerTls {
  readonly files: CertificateFiles;
  readonly logger: Logger;
}

function tlsServer({ files, logger }: ListenerTls): Server {
  const credentials = new Credentials<TlsOptions>(files, '--cert-file', logger);
  const server = createHttpsServer(credentials.options);
  const reload = (): void => {
    if (credentials.refresh()) server.setSecureContext(credentials.options);
  };
  const timer = setInterval(reload, certificateReloadMs).unref();
  return server.once('close', () => clearInterval(timer));
}

/** Offers a request to each handler in turn, and answers 404 if none takes it. */
function dispatch(handlers: readonly HttpHandler[], request: IncomingMessage, response: ServerResponse): void {
  const [handler, ...rest] = handlers;
  if (handler === undefined) response.writeHead(404, { 'content-type': 'text/plain' }).end('not found\n');
  else handler(request, response, () => dispatch(rest, request, response));
}

/** A TCP socket and the TLS socket on top of it have the same key. */
const keyOf = ({ remoteAddress, remotePort, localAddress }: Socket): string =>
  `${remoteAddress} ${remotePort} ${localAddress}`;

/** The server on an `--http` address. It binds before the member opens, so that a taken port changes nothing. */
export class HttpListener {
  readonly #server: Server;
  readonly #scheme: string;
  readonly #handlers: HttpHandler[] = [];
  /** `closeAllConnections` would miss those that are still in the TLS handshake. */
  readonly #connections = new Map<string, { readonly socket: Socket; response?: ServerResponse }>();

  private constructor(tls: ListenerTls | undefined) {
    this.#scheme = tls === undefined ? 'http' : 'https';
    this.#server = tls === undefined ? createServer() : tlsServer(tls);
    this.#server.keepAliveTimeout = idleMs;
    this.#server.on('connection', (socket: Socket) => this.#accept(socket));
    this.#server.on(tls === undefined ? 'connection' : 'secureConnection', (socket: Socket) => {
      paceRequests(socket);
      answerAfterHalfClose(this.#server, socket);
    });
    this.#server.on('request', (request, response) => {
      if (!limitPipelining(request, response)) return;
      const connection = this.#connections.get(keyOf(request.socket));
      if (connection !== undefined) connection.response = response;
      if (this.#handlers.length > 0) dispatch(this.#handlers, request, response);
      // Replaying a long log must not look like a dead process to a liveness probe.
      else response.writeHead(/^\/livez\b/.test(request.url ?? '') ? 200 : 503).end('starting\n');
    });
  }

  /** At the limit, closes the oldest connection that awaits no response, so that idle ones cannot lock out a probe. */
  #accept(socket: Socket): void {
    const key = keyOf(socket);
    this.#connections.get(key)?.socket.destroy();
    this.#connections.set(key, { socket });
    socket.once('close', () => this.#connections.get(key)?.socket === socket && this.#connections.delete(key));
    for (const [oldest, { socket: other, response }] of this.#connections) {
      if (this.#connections.size <= connectionsMax) return;
      if (response?.req.complete === true && !response.writableEnded) continue;
      this.#connections.delete(oldest);
      other.destroy();
    }
  }

  /** @throws CoterieError ERR_LISTEN */
  static async open(origin: string, address: Address, tls?: ListenerTls): Promise<HttpListener> {
    const listener = new HttpListener(tls);
    try {
      await once(listener.#server.listen({ ...address, exclusive: true }), 'listening');
    } catch (cause) {
      const message = `${origin} cannot listen on ${hostAndPort(address)}: ${(cause as Error).message}`;
      throw new CoterieError('ERR_LISTEN', { message, cause });
    }
    // A failed accept, such as EMFILE, affects only that connection.
    listener.#server.on('error', () => undefined);
    return listener;
  }

  get address(): Address {
    const { address: host, port } = this.#server.address() as AddressInfo;
    return { host, port };
  }

  get url(): string {
    return `${this.#scheme}://${hostAndPort(this.address)}`;
  }

  /** Adds handlers after the existing ones. */
  mount(...handlers: readonly HttpHandler[]): void {
    this.#handlers.push(...handlers);
  }

  async close(): Promise<void> {
    const closed = once(this.#server.close(), 'close');
    for (const { socket } of this.#connections.values()) socket.destroy();
    await closed;
  }
}

/** The preferred port if it is free, otherwise any free one. A member must know its URL before it listens. */
export async function availablePort(address: Address): Promise<number> {
  const probe = await HttpListener.open('--listen', address).catch(() =>
    HttpListener.open('--listen', { ...address, port: 0 }),
  );
  const { port } = probe.address;
  await probe.close();
  return port;
}
