import { CoterieError, describeThrown, invalid } from '@coterie/errors';
import type {
  Message,
  NodeId,
  RequestTarget,
  SnapshotMeta,
  SnapshotSource,
  Transport,
  TransportHandler,
  TransportPeer,
} from '@coterie/raft';
import { clearTimeout, setTimeout, wallNow } from '@coterie/system';
import { checkDialable } from './address.js';
import { ClientGate } from './clients/client-gate.js';
import { ClientPorts } from './clients/client-ports.js';
import type { OpenSocket } from './connection/connection.js';
import { ClusterSecret } from './auth/cluster-secret.js';
import { Credentials, ofSameFiles } from './auth/credentials.js';
import { secretDialling, secretListening } from './auth/secret-tls.js';
import { dialEitherWay } from './connection/dial-either-way.js';
import { dial, DialError, type DialHost } from './connection/dial.js';
import { exchange } from './connection/request.js';
import type { HandshakeRules } from './auth/handshake.js';
import { Keepalive } from './connection/keepalive.js';
import { closeCodes, maxNameBytes, type HelloContext, type Lane } from './wire/hello.js';
import { silentLogger } from './logger.js';
import { completeOptions } from './options.js';
import type { CompleteOptions, TlsListenOptions, WsTransportOptions } from './options.js';
import { ListenerMonitor } from './server/listener-monitor.js';
import { LinkFaults } from './links/link-faults.js';
import { PeerLinks, type LinkStatus } from './links/peer-links.js';
import { WarningLimiter } from './warning-limiter.js';
import { PeerServer, type Admitted } from './server/server.js';
import { SnapshotLane } from './snapshot/snapshot-lane.js';
import { Sockets } from './connection/sockets.js';

/** Figures of a `WsTransport` for monitoring. */
export interface ConnectionStatistics {
  /** Connected remote clients. */
  readonly clients: number;
  /** Incoming connections that a limit, TLS or authentication has refused since the start. */
  readonly refused: number;
  /** When the certificates for incoming and outgoing connections expire, in ms since the epoch. */
  readonly certificateExpiryMs: { readonly listen: number | undefined; readonly dial: number | undefined };
}

/** The components that exist between `start` and `close`. */
interface Running {
  readonly keepalive: Keepalive;
  readonly links: PeerLinks;
  readonly lane: SnapshotLane;
  readonly server: PeerServer;
  readonly clients: ClientPorts | undefined;
}

/**
 * A Raft transport over WebSockets. It sends one binary frame per peer and event-loop iteration, and snapshots over
 * separate connections.
 *
 * Every buffer, wait and connection count is bounded ({@link WsTransportOptions.limits}). Socket and peer failures
 * never throw or end the process: links reconnect automatically, and `onUnreachable` reports an outage. Messages in
 * flight on a broken connection are lost. The transport does not resend them, because Raft does.
 */
export class WsTransport implements Transport {
  readonly #options: CompleteOptions;
  readonly #sockets = new Sockets();
  #peers: ReadonlyMap<NodeId, TransportPeer> = new Map();
  #handler: TransportHandler | undefined;
  #self: TransportPeer | undefined;
  #rules: HandshakeRules | undefined;
  #running: Running | undefined;
  #starting: Promise<void> | undefined;
  #closing: Promise<void> | undefined;
  readonly #warnings: WarningLimiter;
  readonly #dialling: Credentials<DialHost['tls']>;
  readonly #serving: Credentials<TlsListenOptions> | undefined;

  /** @throws CoterieError ERR_INVALID_ARGUMENT, which names the invalid option */
  constructor(options: WsTransportOptions) {
    this.#options = completeOptions(options);
    const { listen, tls, logger } = this.#options;
    this.#warnings = new WarningLimiter(logger);
    const given = 'server' in listen ? undefined : listen.tls;
    const served: TlsListenOptions | undefined = given === 'secret' ? secretListening : given;
    this.#serving = served === undefined ? undefined : new Credentials(served, 'listen.tls', logger);
    // Listener and dialler usually share their certificate files: log each renewal once.
    const told = served !== undefined && ofSameFiles(served, tls);
    this.#dialling = new Credentials(tls, 'tls', told ? silentLogger : logger);
  }

  /**
   * Starts listening, and dials the peers set so far.
   *
   * @throws CoterieError ERR_LISTEN if the port is unavailable; ERR_INVALID_ARGUMENT if a name exceeds 512 bytes;
   *   ERR_CLOSED if the transport was already started or closed
   */
  async start(handler: TransportHandler): Promise<void> {
    if (this.#closing !== undefined || this.#starting !== undefined) {
      throw new CoterieError('ERR_CLOSED', { message: 'a transport starts once' });
    }
    checkName('clusterId', handler.clusterId);
    checkName('self.name', handler.self.name);
    this.#starting = this.#start(handler);
    await this.#starting;
  }

  /** The URL that peers can dial, once the transport is listening. With `port: 0`, it has the assigned port. */
  get address(): string | undefined {
    return this.#running?.server.address;
  }

  /** Returns the state of the link to each listed peer. */
  status(): readonly LinkStatus[] {
    return this.#running?.links.status() ?? [];
  }

  /** Returns figures for monitoring. */
  connectionStatistics(): ConnectionStatistics {
    const certificateExpiryMs = { listen: this.#serving?.expiryMs, dial: this.#dialling.expiryMs };
    const running = this.#running;
    return { clients: running?.clients?.size ?? 0, refused: running?.server.refusals ?? 0, certificateExpiryMs };
  }

  send(to: NodeId, messages: readonly Message[]): void {
    if (messages.length > 0) this.#running?.links.link(to)?.send(messages);
  }

  sendBytes(to: NodeId, bytes: Uint8Array): void {
    this.#running?.links.link(to)?.sendBytes(bytes);
  }

  /**
   * Sends a snapshot. A second concurrent transfer to the same peer fails immediately. On abort, it waits for a pending
   * read of the source.
   */
  async sendSnapshot(
    to: NodeId,
    meta: SnapshotMeta,
    source: SnapshotSource,
    opts: { signal: AbortSignal },
  ): Promise<'ok' | 'failed'> {
    const peer = this.#peers.get(to);
    if (this.#running === undefined || peer === undefined) return 'failed';
    return this.#running.lane.send(peer, meta, source, opts.signal);
  }

  /**
   * Replaces the list of allowed peers, ignoring the local one. If it throws, nothing changes.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT if an address is not a `ws:` or `wss:` URL, or is beyond loopback without
   *   `insecure`
   */
  setPeers(peers: readonly TransportPeer[]): void {
    const next = new Map<NodeId, TransportPeer>();
    for (const { id, name, address } of peers) {
      checkName('peer.name', name);
      this.#checkAddress(address, 'peer.address');
      next.set(id, { id, name, address });
    }
    const before = this.#peers;
    this.#peers = next;
    this.#usePeers();
    for (const [id, { name }] of before) if (next.get(id)?.name !== name) this.#running?.lane.drop(id);
  }

  /** Sends one request on a connection of its own. The dial and the response each have `limits.connectTimeoutMs`. */
  async request(
    { address, name = '', anyName = false }: RequestTarget,
    bytes: Uint8Array,
    { signal }: { signal: AbortSignal },
  ): Promise<Uint8Array> {
    if (this.#running === undefined) throw new CoterieError('ERR_CLOSED', { message: 'the transport is not running' });
    this.checkAddress(address);
    const ownAuthority = this.#options.tls !== secretDialling && this.#dialling.options.ca !== undefined;
    // A public authority vouches only for hosts. The secret authenticates the receiver whatever its name.
    const byName = name === '' && ownAuthority && (anyName || this.#rules!.secret.isSet);
    const dialled = this.#dial({ id: 0, name, address }, 'request', signal, byName);
    const socket = await dialled.catch((error: unknown) => Promise.reject(requestFailure(error)));
    return exchange(socket, bytes, this.#options.limits.connectTimeoutMs, signal);
  }

  /** Changes the local id, and reconnects all links. */
  setSelf(self: TransportPeer): void {
    const peers = [...this.#peers.values()];
    this.setPeers([]);
    this.#self = self;
    this.setPeers(peers);
  }

  /** @throws CoterieError ERR_INVALID_ARGUMENT for an address that `setPeers` would refuse */
  checkAddress(address: string): void {
    this.#checkAddress(address, 'url');
  }

  /** Lets the process exit while the transport is open. */
  unref(): void {
    this.#sockets.unref();
    this.#running?.server.unref();
  }

  ref(): void {
    this.#sockets.ref();
    this.#running?.server.ref();
  }

  /**
   * Flushes queued messages for up to `limits.closeGraceMs`, then closes all connections and frees the port. A shared
   * application server stays open. Active snapshot transfers end as `failed`.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  #checkAddress(address: string, argument: string): void {
    const { insecure, lenient, proves, streams } = this.#options;
    checkDialable(address, insecure || lenient || (proves && /^wss:/i.test(address)), argument, streams);
  }

  async #start(handler: TransportHandler): Promise<void> {
    const { limits, secrets, lenient, mutual, serviceName, clients: service } = this.#options;
    this.#handler = handler;
    this.#self = handler.self;
    const secret = await ClusterSecret.of(secrets, handler.clusterId);
    const rules = (this.#rules = { secret, lenient, mutual, serviceName });
    let tick: (() => void) | undefined;
    const keepalive = new Keepalive(limits.pingIntervalMs, limits.missedPings, () => tick?.());
    try {
      const faults = this.#makeFaults(handler);
      const links = this.#makeLinks(keepalive, faults, handler);
      const lane = this.#makeLane(keepalive, handler);
      const gate = service && new ClientGate(service, handler.clusterId, () => [handler.self, ...this.#peers.values()]);
      const clients = gate && new ClientPorts(gate, keepalive, limits.maxClients);
      const server: PeerServer = new PeerServer({
        clients,
        acceptedClient: (socket, name) => {
          if (this.#closing === undefined) clients?.accept(socket, name);
          else socket.ws.close(closeCodes.closing, 'closing');
        },
        options: this.#options,
        sockets: this.#sockets,
        judge: this.#judge(handler),
        dynamic: handler.onRequest !== undefined,
        peersNamed: (name) => [...this.#peers.values()].filter((peer) => peer.name === name),
        respond: (caller, request) => {
          let response: Uint8Array | undefined;
          this.#guard(() => (response = handler.onRequest?.(caller, request)));
          return response;
        },
        rules,
        tls: this.#served(),
        accepted: (socket, admitted) => this.#accepted(socket, admitted),
        refused: (peer, fault, proven) => faults.seen(peer.id, fault, proven) && handler.onLink !== undefined,
      });
      const self = new ListenerMonitor({
        server,
        serving: this.#serving,
        dialling: this.#dialling,
        limits,
        renewed: () => server.renew(this.#served()!),
        tell: (fault) => this.#guard(() => handler.onLink?.(this.#self!.id, fault)),
      });
      tick = () => {
        links.tick(!server.listening);
        this.#guard(() => self.tick());
      };
      await server.start();
      this.#running = { keepalive, links, lane, server, clients };
    } catch (error) {
      keepalive.stop();
      await this.#sockets.destroyAll();
      throw error;
    }
    this.#usePeers();
  }

  /** The listener's TLS options. */
  #served(): TlsListenOptions | undefined {
    const { lenient, secrets, mutual } = this.#options;
    if (this.#serving === undefined) return undefined;
    return {
      // A proof needs TLS 1.3. Only Coterie connects to an authenticated port, so the requirement excludes no client.
      ...(mutual || secrets.length > 0 ? { minVersion: 'TLSv1.3' } : {}),
      ...this.#serving.options,
      // Peers without a certificate are accepted while the cluster is being secured.
      ...(lenient ? { rejectUnauthorized: false } : {}),
    };
  }

  #makeFaults(handler: TransportHandler): LinkFaults {
    const { limits } = this.#options;
    // A misconfigured peer redials within the maximum backoff, so its fault expires after twice that time.
    const ticks = Math.ceil((2 * limits.backoffCapMs) / limits.pingIntervalMs) + 3;
    return new LinkFaults(ticks, (id, fault) => this.#guard(() => handler.onLink?.(id, fault)));
  }

  #makeLinks(keepalive: Keepalive, faults: LinkFaults, handler: TransportHandler): PeerLinks {
    const links: PeerLinks = new PeerLinks({
      ...this.#options,
      keepalive,
      faults,
      probeTimeoutMs: handler.electionTimeoutMs ?? this.#options.limits.pingIntervalMs,
      downLevel: handler.onLink === undefined ? 'warn' : 'debug',
      dial: (peer, signal) => this.#dial(peer, 'raft', signal),
      unreachable: (id, reason) => this.#guard(() => handler.onUnreachable(id, reason)),
      reached: () => links.redialNow(),
      onMessages: (from, messages) => this.#guard(() => handler.onMessages(from, messages)),
      onArriving: (from) => this.#guard(() => handler.onArriving?.(from)),
      onBytes: (from, bytes) => this.#guard(() => handler.onBytes(from, bytes)),
    });
    return links;
  }

  #makeLane(keepalive: Keepalive, handler: TransportHandler): SnapshotLane {
    return new SnapshotLane({
      options: this.#options,
      keepalive,
      dial: (peer, signal) => this.#dial(peer, 'snapshot', signal),
      onSnapshot: async (peer, meta, signal) => handler.onSnapshot(peer.id, meta, { signal }),
    });
  }

  #judge(handler: TransportHandler): HelloContext {
    const self = (): TransportPeer => this.#self!;
    return {
      get self() {
        return self();
      },
      clusterId: handler.clusterId,
      peer: (id) => this.#peers.get(id),
      peerNamed: (name) => [...this.#peers.values()].find((peer) => peer.name === name && peer.id !== self().id),
      admit: (peer, incarnation) => {
        try {
          return this.#options.admit(peer, incarnation);
        } catch (error) {
          this.#options.logger.error({ peer: peer.name, error: describeThrown(error) }, 'admit threw');
          return false;
        }
      },
    };
  }

  async #dial(peer: TransportPeer, lane: Lane, signal: AbortSignal, anyName = false): Promise<OpenSocket> {
    const { limits, incarnation, lenient, lookup, streams } = this.#options;
    const tls = this.#dialling.dialOptions;
    const whyRejected = (): string | undefined => this.#dialling.whyRejected(wallNow());
    const [judge, rules] = [this.#judge(this.#handler!), this.#rules!];
    const host: DialHost = { ...limits, judge, rules, tls, lookup, whyRejected, incarnation, sockets: this.#sockets };
    const dialAt = (address: string): Promise<OpenSocket> =>
      dial({ ...host, anyName, streams }, { ...peer, address }, lane, signal);
    if (!lenient) return dialAt(peer.address);
    return dialEitherWay(peer.address, dialAt, ({ detail }) => {
      const fields = { peer: peer.name, address: peer.address, reason: detail };
      const message = 'the connection to this peer is without TLS, and will be refused once the cluster is secured';
      this.#warnings.warn('certificate', `${peer.name} ${detail}`, fields, message);
    });
  }

  #accepted(socket: OpenSocket, { peer, lane }: Admitted): void {
    const running = this.#running;
    if (running === undefined || this.#closing !== undefined) socket.ws.close(closeCodes.closing, 'closing');
    else if (lane === 'raft') running.links.accept(peer, socket);
    else running.lane.receive(peer, socket);
  }

  #usePeers(): void {
    if (this.#closing !== undefined || this.#running === undefined) return;
    const self = this.#self?.id;
    const others = new Map([...this.#peers].filter(([id]) => id !== self));
    this.#running.links.setPeers(others);
  }

  /** Catches an exception from a handler, so that it breaks neither the link nor the process. */
  #guard(call: () => void): void {
    if (this.#closing !== undefined) return;
    try {
      call();
    } catch (error) {
      this.#options.logger.error({ error }, 'a transport handler threw');
    }
  }

  async #close(): Promise<void> {
    // Wait for a pending start, so that its port is not leaked.
    await this.#starting?.catch(() => undefined);
    const running = this.#running;
    this.#running = undefined;
    if (running === undefined) return;
    const { keepalive, links, lane, server, clients } = running;
    const closed = server.close();
    clients?.close();
    links.close();
    await this.#waitWithGrace(lane.close());
    await this.#waitWithGrace(this.#sockets.drained());
    keepalive.stop();
    await this.#sockets.destroyAll();
    await this.#waitWithGrace(closed);
  }

  /** Waits for `work`, for at most `limits.closeGraceMs`. */
  async #waitWithGrace(work: Promise<void>): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    const enough = new Promise<void>((resolve) => {
      timer = setTimeout(resolve, this.#options.limits.closeGraceMs);
    });
    await Promise.race([work, enough]);
    clearTimeout(timer);
  }
}

/** Describes a failed dial as a link fault does. */
function requestFailure(error: unknown): Error {
  if (!(error instanceof DialError)) return new Error(String(error));
  return new Error(error.fault?.detail ?? error.message, { cause: error });
}

function checkName(argument: string, name: string): void {
  if (typeof name === 'string' && name !== '' && Buffer.byteLength(name) <= maxNameBytes) return;
  throw invalid(argument, `must be a string of 1 to ${maxNameBytes} bytes`);
}
