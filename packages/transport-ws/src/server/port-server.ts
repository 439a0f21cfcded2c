import { createServer as createHttpServer, type Server as HttpServer } from 'node:http';
import { createServer as createHttpsServer, type Server as HttpsServer } from 'node:https';
import { createServer as createTcpServer, type Server as TcpServer, type Socket } from 'node:net';
import type { SecureContextOptions } from 'node:tls';
import type { TlsListenOptions } from '../options.js';

/** The first byte of a TLS handshake record (RFC 8446 §5.1). No HTTP request starts with it. */
const tlsHandshake = 22;

/** HTTP, HTTPS, or both on one port. */
export class PortServer {
  /** The listening socket. */
  readonly tcp: TcpServer;
  /** The servers that emit requests and upgrades. */
  readonly servers: readonly (HttpServer | HttpsServer)[];
  readonly #tls: HttpsServer | undefined;

  /** @param plainToo with `tls`: also accepts plaintext connections */
  constructor(tls: TlsListenOptions | undefined, plainToo: boolean, timeoutMs: number) {
    // Node enforces these timeouts only in a server that listens itself: not on the application's streams, nor behind
    // `sorting`. The hello timer of `PendingConnections` covers every connection.
    const http = { headersTimeout: timeoutMs, requestTimeout: timeoutMs, maxHeaderSize: 8 << 10 };
    const secure = tls === undefined ? undefined : createHttpsServer({ handshakeTimeout: timeoutMs, ...tls, ...http });
    const plain = tls === undefined || plainToo ? createHttpServer(http) : undefined;
    this.#tls = secure;
    this.servers = [secure, plain].filter((server) => server !== undefined);
    this.tcp = secure !== undefined && plain !== undefined ? sorting(secure, plain) : this.servers[0]!;
  }

  /**
   * Uses this certificate for new connections.
   * @throws if it is unusable
   */
  renew(credentials: SecureContextOptions): void {
    this.#tls?.setSecureContext(credentials);
  }

  async close(): Promise<void> {
    if (!this.tcp.listening) return;
    await new Promise<void>((resolve) => {
      this.tcp.close(() => resolve());
      for (const server of this.servers) server.closeAllConnections();
    });
  }
}

/** Routes each connection to the HTTPS or the HTTP server, by its first byte. */
function sorting(secure: HttpsServer, plain: HttpServer): TcpServer {
  return createTcpServer((socket: Socket) => {
    // An unhandled 'error' would end the process.
    socket.on('error', () => socket.destroy());
    socket.once('data', (first: Buffer) => {
      socket.pause();
      socket.unshift(first);
      (first[0] === tlsHandshake ? secure : plain).emit('connection', socket);
      process.nextTick(() => socket.resume());
    });
  });
}
