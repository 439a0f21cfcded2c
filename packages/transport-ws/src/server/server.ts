import type { IncomingMessage, ServerResponse } from 'node:http';
import type { AddressInfo, DropArgument, Server as TcpServer, Socket } from 'node:net';
import type { SecureContextOptions, TLSSocket } from 'node:tls';
import type { Duplex } from 'node:stream';
import { CoterieError } from '@coterie/errors';
import type { LinkFault, TransportPeer } from '@coterie/raft';
import { discardBody, limitPipelining, paceRequests } from '@coterie/system';
import type { RawData, ServerOptions, WebSocket, WebSocketServer } from 'ws';
import { ws as library } from '#libraries';
import { isLoopback } from '../address.js';
import { callerFault } from './caller-fault.js';
import type { ClientPorts } from '../clients/client-ports.js';
import { pendingPongsMax, type OpenSocket } from '../connection/connection.js';
import { Handshake, type HandshakeRules } from '../auth/handshake.js';
import {
  checkHello,
  closeCodes,
  decodeHello,
  maxHelloBytes,
  maxRequestBytes,
  type Authentication,
  type Hello,
  type Verdict,
} from '../wire/hello.js';
import { limitFrames } from './frame-limit.js';
import { PendingConnections } from './pending-connections.js';
import type { CompleteOptions, TlsListenOptions } from '../options.js';
import { PortServer } from './port-server.js';
import { serveStreams } from './stream-server.js';
import { agree, formatOffer, parseOffer, protocolHeader, type Offer } from '../wire/protocol-header.js';
import { attachUpgradeGate, refuseUpgrade, upgradePath } from './upgrade-gate.js';
import { serveRequest, type RequestHost } from './request-lane.js';
import { WarningLimiter } from '../warning-limiter.js';
import type { Sockets } from '../connection/sockets.js';

export type Admitted = Extract<Verdict, { ok: true }>;
type Refusal = Extract<Verdict, { ok: false }>;

export interface ServerHost extends RequestHost {
  readonly options: CompleteOptions;
  readonly sockets: Sockets;
  /** Whether the list of peers may change at run time. */
  readonly dynamic: boolean;
  readonly rules: HandshakeRules;
  /** Undefined if remote clients are not served. */
  readonly clients: Pick<ClientPorts, 'judge'> | undefined;
  /** The TLS options of a dedicated port. */
  readonly tls: TlsListenOptions | undefined;
  /** Receives a peer's connection after the handshake. */
  accepted(socket: OpenSocket, admitted: Admitted): void;
  /** Receives a remote client's connection after the handshake. */
  acceptedClient(socket: OpenSocket, name: string): void;
  /**
   * Reports a refused connection that used the name of a listed peer.
   * @param proven whether it passed the configured authentication as that peer
   * @returns whether the fault is reported to the transport's handler
   */
  refused(peer: TransportPeer, fault: LinkFault, proven: boolean): boolean;
}

/** An allowance for WebSocket framing around the hello. It does not include the HTTP upgrade. */
const helloSlackBytes = 1 << 10;
/** With the default backoff, this many refused dials take about ten seconds. */
const earlyDials = 3;
const unlistedMax = 256;

/** Listens on a dedicated port or on a path of the application's server, and accepts connections with a valid hello. */
export class PeerServer {
  readonly #host: ServerHost;
  readonly #pending: PendingConnections;
  readonly #upgrades: WebSocketServer;
  #server: TcpServer | undefined;
  #port: PortServer | undefined;
  #streams: Awaited<ReturnType<typeof serveStreams>> | undefined;
  /** The negotiated protocol of each upgrade request. */
  readonly #offers = new WeakMap<IncomingMessage, readonly [Offer, Offer]>();
  #detach: (() => void) | undefined;
  readonly #warnings: WarningLimiter;
  /** How often each unlisted name was refused. */
  readonly #unlisted = new Map<string, number>();
  #refusedPeers = 0;

  constructor(host: ServerHost) {
    this.#host = host;
    const { limits, logger } = host.options;
    this.#warnings = new WarningLimiter(logger);
    this.#pending = new PendingConnections(limits, (remote, reason) => this.#warnRefused(remote, reason));
    const options: ServerOptions & { closeTimeout: number; maxPendingAutoPongs: number } = {
      noServer: true,
      clientTracking: false,
      perMessageDeflate: false,
      maxPayload: limits.maxFrameBytes,
      closeTimeout: limits.closeGraceMs,
      maxPendingAutoPongs: pendingPongsMax,
    };
    this.#upgrades = new (library().WebSocketServer)(options);
    this.#upgrades.on('headers', (headers, request) => {
      const offers = this.#offers.get(request);
      if (offers !== undefined) headers.push(`${protocolHeader}: ${formatOffer(offers[1])}`);
    });
    this.#upgrades.on('error', (error) => logger.warn({ error: error.message }, 'upgrade failed'));
  }

  /** @throws CoterieError ERR_LISTEN */
  async start(): Promise<void> {
    const { listen } = this.#host.options;
    if ('server' in listen) {
      this.#server = listen.server;
      this.#detach = attachUpgradeGate(listen.server, listen.path, (...upgrade) => this.#upgrade(...upgrade));
      return;
    }
    this.#port = this.#openPort(listen.path);
    if (listen.streams !== undefined) {
      this.#streams = await serveStreams(listen.streams, this.#port.tcp);
      return;
    }
    const server = (this.#server = this.#port.tcp);
    const { port, host = '127.0.0.1' } = listen;
    await new Promise<void>((resolve, reject) => {
      const refused = (cause: Error): void => {
        const message = `cannot listen on ${host}:${port}: ${cause.message}${listenHint(cause)}`;
        reject(new CoterieError('ERR_LISTEN', { message, cause }));
      };
      server.once('error', refused);
      // Without `exclusive`, node:cluster workers would silently share the port, and a connection could reach any of
      // them (https://nodejs.org/api/net.html#serverlistenoptions-callback).
      server.listen({ port, host, exclusive: true }, () => {
        server.off('error', refused);
        resolve();
      });
    });
  }

  /** The URL that peers can dial, once the server is listening. */
  get address(): string | undefined {
    const bound = this.#server?.address();
    if (bound === undefined || bound === null || typeof bound === 'string') return undefined;
    const { listen } = this.#host.options;
    const secure = 'server' in listen ? 'setSecureContext' in listen.server : listen.tls !== undefined;
    const path = 'server' in listen ? listen.path : (listen.path ?? '/');
    return `${secure ? 'wss' : 'ws'}://${hostOf(bound)}:${bound.port}${path === '/' ? '' : path}`;
  }

  /** The number of refused connections. Each was either a warning, or a fault of a listed peer. */
  get refusals(): number {
    return this.#warnings.count + this.#refusedPeers;
  }

  get listening(): boolean {
    return this.#streams !== undefined || this.#server?.listening === true;
  }

  ref(): void {
    (this.#streams ?? this.#port?.tcp)?.ref?.();
  }

  unref(): void {
    (this.#streams ?? this.#port?.tcp)?.unref?.();
  }

  /** Stops accepting connections. An application's server stays open. */
  async close(): Promise<void> {
    this.#upgrades.close();
    this.#detach?.();
    await (this.#streams ?? this.#port)?.close();
  }

  /** See {@link PortServer.renew}. */
  renew(credentials: SecureContextOptions): void {
    this.#port?.renew(credentials);
  }

  #openPort(path = '/'): PortServer {
    const { options, sockets, tls } = this.#host;
    const { helloTimeoutMs, maxConnections } = options.limits;
    const port = new PortServer(tls, options.lenient, helloTimeoutMs);
    for (const server of port.servers) {
      server.on('setSecureContext' in server ? 'secureConnection' : 'connection', paceRequests);
      server.on('request', (request: IncomingMessage, response: ServerResponse) => {
        if (!limitPipelining(request, response)) return;
        discardBody(response, () => {
          response
            .writeHead(426, { 'content-type': 'text/plain', connection: 'close' })
            .end('a WebSocket upgrade is expected here');
        });
      });
      server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
        if (upgradePath(request) === path) this.#upgrade(request, socket, head);
        else refuseUpgrade(socket, 404, 'nothing to upgrade to here');
      });
      server.on('tlsClientError', (error: Error, socket: TLSSocket) => {
        // For an untrusted certificate, Node closes the socket and `error` describes only the close.
        const { authorizationError } = socket;
        const reason = authorizationError ?? (error as NodeJS.ErrnoException).code ?? error.message;
        const remote = addressBeneath(socket);
        const kind = authorizationError === undefined || authorizationError === null ? 'TLS' : 'certificate';
        const expectsCertificate = tls?.pskCallback !== undefined && /NO_SUITABLE_SIGNATURE/.test(String(reason));
        const hint = expectsCertificate ? ": the caller expects a certificate, and needs tls: 'secret'" : '';
        this.#warnings.warn(kind, `${remote} ${String(reason)}`, { remote, reason }, `the TLS handshake failed${hint}`);
      });
    }
    port.tcp.maxConnections = maxConnections;
    port.tcp.on('connection', (socket: Socket) => {
      sockets.track(socket);
      // The limits apply from the TCP connect on, so they cover the TLS handshake.
      if (!this.#pending.enter(socket)) socket.destroy();
    });
    port.tcp.on('drop', ({ remoteAddress: remote = '' }: DropArgument = {}) => {
      this.#warnRefused(remote, `there are ${maxConnections} connections already`);
    });
    // This listener is never removed: an unhandled 'error' would end the process.
    port.tcp.on('error', (error: Error) => options.logger.error({ error: error.message }, 'server error'));
    return port;
  }

  #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const tcp = request.socket;
    const refusal = this.#refusal(request);
    if (refusal !== undefined) {
      const { remoteAddress: remote } = tcp;
      this.#warnings.warn(refusal, String(remote), { remote, reason: refusal }, 'upgrade refused');
      refuseUpgrade(socket, 403, refusal);
      return;
    }
    if (!this.#pending.enter(tcp)) {
      refuseUpgrade(socket, 503, 'too many connections wait here');
      return;
    }
    this.#host.sockets.track(tcp);
    const theirs = parseOffer(request.headers[protocolHeader]);
    const offers = theirs === undefined ? undefined : ([theirs, agree(theirs)] as const);
    if (offers !== undefined) this.#offers.set(request, offers);
    this.#upgrades.handleUpgrade(request, socket, head, (ws) => {
      this.#awaitHello(ws, tcp, new Handshake(this.#host.rules, tcp, offers), request.headers.host);
    });
  }

  #refusal(request: IncomingMessage): string | undefined {
    // Any page in a local browser can open sockets to loopback. Only browsers send Origin, and Coterie does not run in
    // one.
    const { origin } = request.headers;
    const { origins, insecure, lenient, proves } = this.#host.options;
    if (origin !== undefined && !origins.includes(origin)) return 'browsers are not served';
    // An application's server may listen on a public interface without TLS.
    if (insecure || lenient || isLoopback(request.socket.remoteAddress ?? '')) return undefined;
    if (!proves) return 'only loopback is served';
    return 'encrypted' in request.socket ? undefined : 'only loopback is served without TLS';
  }

  #awaitHello(ws: WebSocket, socket: Socket, handshake: Handshake, reachedAt: string | undefined): void {
    let received = 0;
    let allowed = maxHelloBytes + helloSlackBytes;
    const count = (chunk: Buffer): void => {
      received += chunk.length;
      // maxPayload is sized for Raft frames. An unauthenticated client must not make us buffer that much.
      if (received > allowed) ws.terminate();
    };
    socket.on('data', count);
    const authenticated = limitFrames(socket, () => {
      this.#warnRefused(socket.remoteAddress, 'too many fragments, pings or pongs');
      ws.terminate();
    });
    ws.on('error', (error) => this.#host.options.logger.debug({ error: error.message }, 'connection fault'));
    ws.once('message', (data: RawData, isBinary: boolean) => {
      const hello = isBinary && Buffer.isBuffer(data) ? data : Buffer.alloc(0);
      const accept = (proving: Handshake): void => {
        socket.off('data', count);
        authenticated();
        this.#pending.leave(socket);
        ws.send(this.#welcome(proving, hello));
      };
      if (ws.readyState !== ws.OPEN) return;
      const verdict = this.#judge(hello, handshake, socket.remoteAddress, reachedAt);
      if (verdict === 'client') {
        void this.#awaitClient(decodeHello(hello), ws, socket, handshake, accept);
      } else if (verdict === 'request') {
        this.#serveRequest(decodeHello(hello), ws, socket, handshake, () => {
          allowed += maxRequestBytes;
          ws.send(this.#welcome(handshake, hello));
        });
      } else if (verdict.ok) {
        accept(handshake);
        this.#unlisted.delete(verdict.peer.name);
        this.#host.accepted({ ws, socket }, verdict);
      } else {
        // The hello timeout is still running: it destroys a connection that ignores the close.
        ws.close(verdict.code, verdict.reason);
      }
    });
  }

  #serveRequest(hello: Hello, ws: WebSocket, socket: Socket, handshake: Handshake, welcome: () => void): void {
    const refusal = serveRequest(this.#host, hello, handshake, ws, welcome);
    if (refusal === undefined) return;
    const { code, reason } = refusal;
    const peer = hello.from.name.slice(0, 128);
    const fields = { remote: socket.remoteAddress, peer, reason };
    // The link of a listed peer reports the same fault.
    if (this.#host.peersNamed(peer).length > 0) this.#host.options.logger.debug(fields, 'request refused');
    else this.#warnings.warn('request', `${peer} ${reason}`, fields, 'connection refused');
    ws.close(code, reason);
  }

  /** Asynchronous because the key of the client's secret may have to be derived first. */
  async #awaitClient(
    hello: Hello,
    ws: WebSocket,
    socket: Socket,
    handshake: Handshake,
    accept: (proving: Handshake) => void,
  ): Promise<void> {
    const name = hello.from.name.slice(0, 128);
    const none = { code: closeCodes.stranger, reason: 'remote clients are not served here' };
    const verdict = (await this.#host.clients?.judge(hello, handshake).catch(() => undefined)) ?? none;
    if ('code' in verdict) {
      const { reason } = verdict;
      const fields = { remote: socket.remoteAddress, client: name, reason };
      this.#warnings.warn('client', `${name} ${reason}`, fields, 'connection refused');
      ws.close(verdict.code, verdict.reason);
      return;
    }
    if (ws.readyState !== ws.OPEN) return;
    accept(verdict);
    this.#host.acceptedClient({ ws, socket }, hello.from.name);
  }

  #judge(data: Buffer, handshake: Handshake, remote?: string, reachedAt?: string): Verdict | 'client' | 'request' {
    const { judge, options } = this.#host;
    try {
      const hello = decodeHello(data);
      if (hello.lane === 'client') return 'client';
      if (hello.lane === 'request') return 'request';
      const authentication = handshake.ofHello(hello);
      const verdict = checkHello(hello, judge, authentication);
      if (!verdict.ok) this.#refused(hello, verdict, authentication, remote, reachedAt);
      return verdict;
    } catch (error) {
      options.logger.debug({ error: String(error) }, 'malformed hello');
    }
    const reason = 'not a hello of this protocol';
    this.#warnRefused(remote, reason);
    return { ok: false, code: closeCodes.malformed, reason };
  }

  #refused(hello: Hello, refusal: Refusal, authentication: Authentication, remote?: string, reachedAt?: string): void {
    const { peer, fault } = callerFault(hello, refusal, this.#host.judge, reachedAt);
    const told = peer !== undefined && this.#host.refused(peer, fault, authentication.whyNot(peer) === undefined);
    if (told) this.#refusedPeers++;
    const from = hello.from.name.slice(0, 128);
    const fields = { remote, peer: from, reason: fault.detail };
    const early = peer === undefined && refusal.code === closeCodes.stranger && this.#isEarly(from);
    if (told || early) this.#host.options.logger.debug(fields, 'connection refused');
    else this.#warnings.warn(fault.reason, `${from} ${fault.detail}`, fields, 'connection refused');
  }

  #warnRefused(remote: string | undefined, reason: string): void {
    this.#warnings.warn(reason, String(remote), { remote, reason }, 'connection refused');
  }

  /** Members learn of a new member at different times, so an unlisted caller is reported only if it stays unlisted. */
  #isEarly(name: string): boolean {
    const count = (this.#unlisted.get(name) ?? 0) + 1;
    if (this.#unlisted.size >= unlistedMax) this.#unlisted.clear();
    this.#unlisted.set(name, count);
    return this.#host.dynamic && count <= earlyDials;
  }

  #welcome(handshake: Handshake, hello: Uint8Array): Uint8Array {
    const { judge, options } = this.#host;
    const from = { id: judge.self.id, name: judge.self.name };
    const { incarnation } = options;
    return handshake.welcome({ version: handshake.version, from, incarnation, proof: new Uint8Array() }, hello);
  }
}

/**
 * The remote address of a TLS socket that may be closed. The underlying TCP socket cached it when it connected, and
 * Node exposes that socket only as `_parent`.
 */
function addressBeneath(socket: TLSSocket): string | undefined {
  return socket.remoteAddress ?? (socket as { _parent?: Partial<Socket> | null })._parent?.remoteAddress;
}

function listenHint(cause: NodeJS.ErrnoException): string {
  if (cause.code === 'EADDRINUSE')
    return '. Another server uses that port, perhaps another worker of node:cluster: give each peer its own port';
  if (cause.code === 'EADDRNOTAVAIL') return '. That is not an address of this machine';
  if (cause.code !== 'EACCES') return '';
  return process.platform === 'win32'
    ? '. Windows has reserved that port, often for Hyper-V: see `netsh int ipv4 show excludedportrange tcp`'
    : '. This process may not use that port: choose one above 1023';
}

function hostOf({ address, family }: AddressInfo): string {
  if (address === '0.0.0.0' || address === '::') return 'localhost';
  return family === 'IPv6' ? `[${address}]` : address;
}
