import type { IncomingMessage } from 'node:http';
import type { AddressInfo, DropArgument, Server as TcpServer, Socket } from 'node:net';
import type { SecureContextOptions, TLSSocket } from 'node:tls';
import type { Duplex } from 'node:stream';
import { CoterieError } from '@coterie/errors';
import type { LinkFault, TransportPeer } from '@coterie/raft';
import type { RawData, ServerOptions, WebSocket, WebSocketServer } from 'ws';
import { ws as library } from '#libraries';
import { isLoopback } from '../address.js';
import { callerFault } from './caller-fault.js';
import type { ClientPorts } from '../clients/client-ports.js';
import { pendingPongsMax, type OpenSocket } from '../connection/connection.js';
import { Handshake, type HandshakeRules } from '../auth/handshake.js';
import { closeCodes, decodeHello, checkHello, maxHelloBytes } from '../wire/hello.js';
import type { Authentication, Hello, HelloContext, Verdict } from '../wire/hello.js';
import { PendingConnections } from './pending-connections.js';
import type { CompleteOptions, ListenOnPort, TlsListenOptions } from '../options.js';
import { PortServer } from './port-server.js';
import { agree, formatOffer, parseOffer, protocolHeader, type Offer } from '../wire/protocol-header.js';
import { refuseUpgrade } from './refuse-upgrade.js';
import { WarningLimiter } from '../warning-limiter.js';
import type { Sockets } from '../connection/sockets.js';
import { attachUpgradeGate, upgradePath } from './upgrade-gate.js';

export type Admitted = Extract<Verdict, { ok: true }>;
type Refusal = Extract<Verdict, { ok: false }>;

export interface ServerHost {
  readonly options: CompleteOptions;
  readonly sockets: Sockets;
  readonly judge: HelloContext;
  readonly rules: HandshakeRules;
  /** Undefined: there are peers and nobody else. */
  readonly clients: Pick<ClientPorts, 'judge'> | undefined;
  /** Of a port of its own. */
  readonly tls: TlsListenOptions | undefined;
  /** A peer's connection after its hello and our welcome. */
  accepted(socket: OpenSocket, admitted: Admitted): void;
  /** The same of a process without a replica. */
  acceptedClient(socket: OpenSocket, name: string): void;
  /**
   * Somebody was refused who bears the name of a listed peer.
   * @param proven whether it is that peer, as far as anybody has to prove it here
   * @returns whether it will be told above
   */
  refused(peer: TransportPeer, fault: LinkFault, proven: boolean): boolean;
}

/** WebSocket framing may need this much more than the hello itself, its handshake not counted. */
const helloSlackBytes = 1 << 10;

/**
 * Takes connections on a port of its own or on a path of the application's server, and lets in those whose hello is in
 * order.
 */
export class PeerServer {
  readonly #host: ServerHost;
  readonly #pending: PendingConnections;
  readonly #upgrades: WebSocketServer;
  #server: TcpServer | undefined;
  #port: PortServer | undefined;
  /** What was agreed with whoever has asked for an upgrade. */
  readonly #offers = new WeakMap<IncomingMessage, readonly [Offer, Offer]>();
  #detach: (() => void) | undefined;
  readonly #warnings: WarningLimiter;

  constructor(host: ServerHost) {
    this.#host = host;
    const { limits, logger } = host.options;
    this.#warnings = new WarningLimiter(logger);
    const { maxPendingConnections, maxPendingPerAddress, helloTimeoutMs } = limits;
    this.#pending = new PendingConnections(
      maxPendingConnections,
      maxPendingPerAddress,
      helloTimeoutMs,
      (remote, reason) => {
        this.#warnings.warn(reason, remote, { remote, reason }, 'connection refused');
      },
    );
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
    this.#port = this.#openPort(listen);
    const server = (this.#server = this.#port.tcp);
    const { port, host = '127.0.0.1' } = listen;
    await new Promise<void>((resolve, reject) => {
      const refused = (cause: Error): void => {
        const message = `cannot listen on ${host}:${port}: ${cause.message}${listenHint(cause)}`;
        reject(new CoterieError('ERR_LISTEN', { message, cause }));
      };
      server.once('error', refused);
      // Without `exclusive`, workers of node:cluster would get one port for all of them without a word, and each
      // connection would reach any of them (https://nodejs.org/api/net.html#serverlistenoptions-callback).
      server.listen({ port, host, exclusive: true }, () => {
        server.off('error', refused);
        resolve();
      });
    });
  }

  /** Where peers can dial, once it listens. */
  get address(): string | undefined {
    const bound = this.#server?.address();
    if (bound === undefined || bound === null || typeof bound === 'string') return undefined;
    const { listen } = this.#host.options;
    const secure = 'server' in listen ? 'setSecureContext' in listen.server : listen.tls !== undefined;
    const path = 'server' in listen ? listen.path : (listen.path ?? '/');
    return `${secure ? 'wss' : 'ws'}://${hostOf(bound)}:${bound.port}${path === '/' ? '' : path}`;
  }

  get listening(): boolean {
    return this.#server?.listening === true;
  }

  ref(): void {
    if (this.#detach === undefined) this.#server?.ref();
  }

  unref(): void {
    if (this.#detach === undefined) this.#server?.unref();
  }

  /** Takes nobody in any more. An application's own server stays as it is. */
  async close(): Promise<void> {
    this.#upgrades.close();
    if (this.#detach !== undefined) {
      this.#detach();
      return;
    }
    await this.#port?.close();
  }

  /** As {@link PortServer.renew}. */
  renew(credentials: SecureContextOptions): void {
    this.#port?.renew(credentials);
  }

  #openPort({ path = '/' }: ListenOnPort): PortServer {
    const { options, sockets, tls } = this.#host;
    const { helloTimeoutMs, maxConnections } = options.limits;
    const port = new PortServer({
      ...{ tls, plainToo: options.lenient, handshakeTimeout: helloTimeoutMs },
      http: { headersTimeout: helloTimeoutMs, requestTimeout: helloTimeoutMs, maxHeaderSize: 8 << 10 },
    });
    for (const server of port.servers) {
      server.on('request', (_request, response) => {
        response
          .writeHead(426, { 'content-type': 'text/plain', connection: 'close' })
          .end('a WebSocket upgrade is expected here');
      });
      server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
        if (upgradePath(request) === path) this.#upgrade(request, socket, head);
        else refuseUpgrade(socket, 404, 'nothing to upgrade to here');
      });
      server.on('tlsClientError', (error: Error, socket: TLSSocket) => {
        // Where a certificate is not trusted, Node hangs up and tells the error of that.
        const { authorizationError } = socket;
        const reason = authorizationError ?? (error as NodeJS.ErrnoException).code ?? error.message;
        const remote = addressBeneath(socket);
        const kind = authorizationError === undefined || authorizationError === null ? 'TLS' : 'certificate';
        this.#warnings.warn(kind, `${remote} ${String(reason)}`, { remote, reason }, 'the TLS handshake failed');
      });
    }
    port.tcp.maxConnections = maxConnections;
    port.tcp.on('connection', (socket: Socket) => {
      sockets.track(socket);
      // From its first moment on, and through the handshake of TLS.
      if (!this.#pending.enter(socket)) socket.destroy();
    });
    port.tcp.on('drop', ({ remoteAddress: remote = '' }: DropArgument = {}) => {
      const reason = `there are ${maxConnections} connections already`;
      this.#warnings.warn(reason, remote, { remote, reason }, 'connection refused');
    });
    // For the life of the server: an 'error' nobody hears would end the process.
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
    // Any page in a browser on this machine can open sockets to loopback; only a browser sends Origin, and none of ours
    // runs in one.
    const { origin } = request.headers;
    const { origins, insecure, lenient, proves } = this.#host.options;
    if (origin !== undefined && !origins.includes(origin)) return 'browsers are not served';
    // An application's server may be bound to the world although nobody here proves who he is.
    if (insecure || lenient || isLoopback(request.socket.remoteAddress ?? '')) return undefined;
    if (!proves) return 'only loopback is served';
    return 'encrypted' in request.socket ? undefined : 'only loopback is served without TLS';
  }

  #awaitHello(ws: WebSocket, socket: Socket, handshake: Handshake, reachedAt: string | undefined): void {
    let received = 0;
    const count = (chunk: Buffer): void => {
      received += chunk.length;
      // maxPayload is that of raft frames; before the hello nobody is owed so much memory.
      if (received > maxHelloBytes + helloSlackBytes) ws.terminate();
    };
    socket.on('data', count);
    ws.on('error', (error) => this.#host.options.logger.debug({ error: error.message }, 'connection fault'));
    ws.once('message', (data: RawData, isBinary: boolean) => {
      const hello = isBinary && Buffer.isBuffer(data) ? data : Buffer.alloc(0);
      const accept = (proving: Handshake): void => {
        socket.off('data', count);
        this.#pending.leave(socket);
        ws.send(this.#welcome(proving, hello));
      };
      void this.#judge(hello, handshake, socket.remoteAddress, reachedAt).then((verdict) => {
        if (ws.readyState !== ws.OPEN) return;
        if (verdict === 'client') {
          void this.#awaitClient(decodeHello(hello), ws, socket, handshake, accept);
        } else if (verdict.ok) {
          accept(handshake);
          this.#host.accepted({ ws, socket }, verdict);
        } else {
          // The lobby's timer is still running: it destroys a connection that ignores the close.
          ws.close(verdict.code, verdict.reason);
        }
      });
    });
  }

  /** The key of a client's secret may have to be made first. */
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

  async #judge(data: Buffer, handshake: Handshake, remote?: string, reachedAt?: string): Promise<Verdict | 'client'> {
    const { judge, options } = this.#host;
    try {
      const hello = decodeHello(data);
      if (hello.lane === 'client') return 'client';
      await handshake.prepareFor(hello);
      const authentication = handshake.ofHello(hello);
      const verdict = checkHello(hello, judge, authentication);
      if (!verdict.ok) this.#refused(hello, verdict, authentication, remote, reachedAt);
      return verdict;
    } catch (error) {
      options.logger.debug({ error: String(error) }, 'malformed hello');
    }
    const reason = 'not a hello of this protocol';
    this.#warnings.warn(reason, String(remote), { remote, reason }, 'connection refused');
    return { ok: false, code: closeCodes.malformed, reason };
  }

  #refused(hello: Hello, refusal: Refusal, authentication: Authentication, remote?: string, reachedAt?: string): void {
    const { peer, fault } = callerFault(hello, refusal, this.#host.judge, reachedAt);
    const told = peer !== undefined && this.#host.refused(peer, fault, authentication.whyNot(peer) === undefined);
    const from = hello.from.name.slice(0, 128);
    const fields = { remote, peer: from, reason: fault.detail };
    if (told) this.#host.options.logger.debug(fields, 'connection refused');
    else this.#warnings.warn(fault.reason, `${from} ${fault.detail}`, fields, 'connection refused');
  }

  #welcome(handshake: Handshake, hello: Uint8Array): Uint8Array {
    const { judge, options } = this.#host;
    const from = { id: judge.self.id, name: judge.self.name };
    const { incarnation } = options;
    return handshake.welcome({ version: handshake.version, from, incarnation, proof: new Uint8Array() }, hello);
  }
}

/**
 * Whence a TLS connection came that is closed by now. It has forgotten; the one beneath it was asked when it was new,
 * and remembers (Node keeps it in `_parent`, and has no other name for it).
 */
function addressBeneath(socket: TLSSocket): string | undefined {
  return socket.remoteAddress ?? (socket as { _parent?: Partial<Socket> | null })._parent?.remoteAddress;
}

function listenHint(cause: NodeJS.ErrnoException): string {
  if (cause.code === 'EADDRINUSE')
    return '. Another server uses that port, perhaps another worker of node:cluster: give each peer its own port';
  if (cause.code === 'EADDRNOTAVAIL') return '. That is not an address of this machine';
  return cause.code === 'EACCES' ? '. This process may not use that port: choose one above 1023' : '';
}

function hostOf({ address, family }: AddressInfo): string {
  if (address === '0.0.0.0' || address === '::') return 'localhost';
  return family === 'IPv6' ? `[${address}]` : address;
}
