import { createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type TlsOptions } from 'node:tls';
import { CoterieError } from '@coterie/errors';
import type { Logger } from '@coterie/kv';
import { clearInterval, clearTimeout, setInterval, setTimeout } from '@coterie/system';
import { Credentials, trustedCertificateOf } from '@coterie/transport-ws/parts';
import type { Connection } from '../call.js';
import type { EtcdTlsOptions, Settings } from '../options.js';
import { sniff } from './sniff.js';

/** What serves each protocol on accepted connections. */
type Sinks = Readonly<Record<'http1' | 'http2', { accept(socket: Socket, connection: Connection): void }>>;

const handshakeMs = 10_000;
/** The idle time after which TCP probes a client, so that the watches of a vanished host are released. */
const tcpKeepAliveMs = 30_000;
const reloadMs = 10_000;

/** Listens on one port, terminates TLS, and passes each connection to HTTP/2 or HTTP/1.1 by its first bytes. */
export class Listener {
  readonly #server: Server;
  readonly #settings: Settings;
  readonly #logger: Logger;
  readonly #sinks: Sinks;
  /** By their addresses, which a TLS socket shares with its TCP socket. Oldest first. */
  readonly #open = new Map<string, { readonly socket: Socket; readonly connection: Connection }>();
  /** Connections whose protocol is not known yet. */
  readonly #undecided = new Set<Socket>();

  /** @throws CoterieError ERR_INVALID_ARGUMENT for an unusable certificate or key */
  constructor(settings: Settings, sinks: Sinks, logger: Logger) {
    this.#settings = settings;
    this.#sinks = sinks;
    this.#logger = logger;
    const { tls } = settings;
    this.#server = tls === undefined ? createServer((socket) => this.#accept(socket)) : this.#tlsServer(tls);
    this.#server.prependListener('connection', (socket: Socket) => {
      socket.setNoDelay(true).setKeepAlive(true, tcpKeepAliveMs);
      const address = addressOf(socket);
      const connection = { certificate: undefined, account: undefined, watches: 0, heldBytes: 0 };
      // The client has already closed a connection that has the same addresses, or none.
      this.#open.get(address)?.socket.destroy();
      this.#open.set(address, { socket, connection });
      socket.once('close', () => {
        if (this.#open.get(address)?.socket === socket) this.#open.delete(address);
      });
      if (this.#open.size > settings.limits.connections) this.#evict();
    });
  }

  /** @throws CoterieError ERR_LISTEN */
  async listen(): Promise<AddressInfo> {
    const { host, port } = this.#settings;
    const server = this.#server;
    await new Promise<void>((resolve, reject) => {
      server.once('error', (cause) => {
        const message = `the etcd gateway cannot listen on ${host}:${port}: ${cause.message}`;
        reject(new CoterieError('ERR_LISTEN', { message, cause }));
      });
      server.listen({ port, host, exclusive: true }, resolve);
    });
    server.on('error', (error) =>
      this.#logger.warn({ error: error.message }, 'the etcd gateway cannot accept a connection'),
    );
    return server.address() as AddressInfo;
  }

  /** Stops listening, and destroys the connections that are still open after `graceMs`. */
  async close(graceMs: number): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    for (const socket of this.#undecided) socket.destroy();
    const timer = setTimeout(() => this.#open.forEach(({ socket }) => socket.destroy()), graceMs);
    await closed;
    clearTimeout(timer);
  }

  #tlsServer({ requireClientCert = false, ...given }: EtcdTlsOptions): Server {
    const credentials = new Credentials<TlsOptions>(given, 'tls', this.#logger);
    const server = createTlsServer({
      ...credentials.options,
      requestCert: credentials.options.ca !== undefined,
      rejectUnauthorized: requireClientCert,
      // As in etcd. Some gRPC clients and proxies offer both, and gRPC needs h2.
      ALPNProtocols: ['h2', 'http/1.1'],
      handshakeTimeout: handshakeMs,
    });
    server.on('secureConnection', (socket) => this.#accept(socket));
    server.on('tlsClientError', (error, socket) => {
      this.#logger.debug({ error: error.message }, 'the TLS handshake of an etcd client failed');
      socket.destroy();
    });
    const reload = (): void => {
      if (credentials.refresh()) server.setSecureContext(credentials.options);
    };
    const timer = setInterval(reload, reloadMs);
    return server.once('close', () => clearInterval(timer));
  }

  /**
   * Closes a connection of the account that has the most, so that no caller can lock out the others. That is the
   * account's newest connection, or the oldest of those that have not authenticated.
   */
  #evict(): void {
    const groups = new Map<Connection['account'], string[]>();
    for (const [address, { connection }] of this.#open)
      if (groups.get(connection.account)?.push(address) === undefined) groups.set(connection.account, [address]);
    const [account, addresses] = [...groups].reduce((most, each) => (each[1].length >= most[1].length ? each : most));
    const address = addresses.at(account === undefined ? 0 : -1)!;
    this.#open.get(address)!.socket.destroy();
    this.#open.delete(address);
    this.#logger.debug({ address }, 'the etcd gateway closed a connection (limit connections)');
  }

  #accept(socket: Socket): void {
    const connection = this.#open.get(addressOf(socket))?.connection;
    if (connection === undefined || socket.destroyed) {
      socket.destroy();
      return;
    }
    connection.certificate = trustedCertificateOf(socket);
    this.#undecided.add(socket);
    socket.once('close', () => this.#undecided.delete(socket));
    sniff(socket, (protocol) => {
      this.#undecided.delete(socket);
      this.#sinks[protocol].accept(socket, connection);
    });
  }
}

function addressOf({ remoteAddress = '', remotePort = 0, localAddress = '' }: Socket): string {
  return `${remoteAddress}:${remotePort} to ${localAddress}`;
}
