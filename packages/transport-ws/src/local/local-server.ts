import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { CoterieError } from '@coterie/errors';
import { clearTimeout, sameFile, sameLock, setTimeout } from '@coterie/system';
import type { RawData, WebSocket } from 'ws';
import { ws as library } from '#libraries';
import { ClusterSecret } from '../auth/cluster-secret.js';
import { Handshake } from '../auth/handshake.js';
import type { ClientPort } from '../clients/client-port.js';
import { ClientShare } from '../clients/client-share.js';
import { SocketPort } from '../clients/socket-port.js';
import { pendingPongsMax } from '../connection/connection.js';
import { Keepalive } from '../connection/keepalive.js';
import { Sockets } from '../connection/sockets.js';
import { closeCodes, decodeHello } from '../wire/hello.js';
import { agree, formatOffer, parseOffer, protocolHeader } from '../wire/protocol-header.js';
import { fileName, newAddresses, socketPath, standbyName, writeEndpoint } from './endpoint.js';

/** Three for each attached process. */
const connectionsMax = 4_096;
/** What a connection may send, and how long it may stay open, before it has proved the token. */
const unproven = { bytes: 16 << 10, ms: 5_000 };
const wsOptions = { noServer: true, maxPayload: 16 << 20, maxPendingAutoPongs: pendingPongsMax };

/**
 * The dials under way, by their random client name. A server that finds a name here is in the same thread and the same
 * copy of the library as the dialler, and leaves its end of the connection.
 */
export const ownDials = new Map<string, SocketPort | undefined>();

/** Serves the processes that attach to a shared peer. It never keeps the process alive. */
export class LocalServer {
  readonly #name: string;
  readonly #accept: (port: ClientPort) => void;
  readonly #token = randomBytes(32);
  readonly #server = createServer((request) => request.socket.destroy());
  readonly #sockets = new Sockets();
  readonly #proofTimers = new WeakMap<Socket, NodeJS.Timeout>();
  readonly #keepalive = new Keepalive(1_000, 3, () => this.#repair?.());
  readonly #share = new ClientShare();
  /** When each process that could take over opened the peer. */
  readonly #standbys = new Map<ClientPort, number>();
  /** Publishes again if a file was deleted, as cleaners of temporary files do. Undefined while that is under way. */
  #repair: (() => void) | undefined;
  #closed = false;
  /** `process.exit()` would leave the socket, on which tools such as `fs.cp` fail. */
  readonly #onExit = (): void => void this.#server.close();

  /** @param name the member's name */
  constructor(name: string, accept: (port: ClientPort) => void) {
    this.#name = name;
    this.#accept = accept;
    this.#sockets.unref();
    this.#server.maxConnections = connectionsMax;
    this.#server.on('connection', (socket: Socket) => {
      this.#sockets.track(socket);
      const timer = setTimeout(() => socket.destroy(), unproven.ms).unref();
      this.#proofTimers.set(socket, timer);
      socket.once('close', () => clearTimeout(timer));
    });
    this.#server.on('upgrade', (request: IncomingMessage, _, head: Buffer) => this.#upgrade(request, head));
    // An unhandled 'error' would end the process. A failed accept is retried by its caller.
    this.#server.on('error', () => undefined).unref();
  }

  /**
   * Listens, and publishes the address and the token. The caller must hold the directory's lock.
   *
   * @throws CoterieError ERR_LISTEN
   */
  async start(dir: string, clusterId: string): Promise<void> {
    const dataDir = fs.realpathSync.native(dir);
    const locked = sameLock(dataDir);
    process.on('exit', this.#onExit);
    let published = await this.#publish(dataDir, clusterId);
    const repair = (): void => {
      // Without the lock, the directory may have another host.
      if (published.every((same) => same()) || !locked()) return;
      this.#repair = undefined;
      this.#server.close();
      void this.#publish(dataDir, clusterId)
        .then((files) => (published = files))
        .catch(() => (published = [() => false]))
        .finally(() => (this.#repair = repair));
    };
    this.#repair = repair;
  }

  /** @returns a check for each file that it has created */
  async #publish(dataDir: string, clusterId: string): Promise<(() => boolean)[]> {
    let cause: unknown;
    for (const address of newAddresses(dataDir)) {
      try {
        // The file comes first, so that the next host finds the socket of one that is killed right here.
        await writeEndpoint({ clusterId, address, token: this.#token.toString('hex'), dataDir });
        if (this.#closed) return [];
        const path = socketPath(dataDir, address);
        // Otherwise the primary of node:cluster would own the socket, and keep it open after this process has died.
        await once(this.#server.listen({ path, exclusive: true }), 'listening');
        const file = sameFile(`${dataDir}/${fileName}`);
        if (process.platform === 'win32') return [file];
        await fs.promises.chmod(path, 0o600).catch(() => undefined);
        return [file, sameFile(path)];
      } catch (error) {
        cause = error;
      }
    }
    throw new CoterieError('ERR_LISTEN', { message: `cannot create a socket for ${dataDir}: ${String(cause)}`, cause });
  }

  /** Removes the socket, and drops all connections. Their clients resend what is unanswered. */
  close(): void {
    this.#closed = true;
    process.off('exit', this.#onExit);
    this.#server.close();
    this.#keepalive.stop();
    void this.#sockets.destroyAll();
  }

  #upgrade(request: IncomingMessage, head: Buffer): void {
    const { socket } = request;
    const offer = parseOffer(request.headers[protocolHeader]);
    if (offer === undefined) {
      socket.destroy();
      return;
    }
    const answer = agree(offer);
    const upgrades = new (library().WebSocketServer)(wsOptions);
    upgrades.on('headers', (headers) => headers.push(`${protocolHeader}: ${formatOffer(answer)}`));
    upgrades.handleUpgrade(request, socket, head, (ws) => {
      const rules = { secret: ClusterSecret.ofKey(this.#token), lenient: false, mutual: false };
      const count = (): void => {
        if (socket.bytesRead > unproven.bytes) socket.destroy();
      };
      socket.on('data', count);
      ws.on('error', () => socket.destroy());
      ws.once('message', (data: RawData) => {
        const name = this.#welcome(ws, data as Buffer, new Handshake(rules, socket, [offer, answer]));
        if (name === undefined) {
          ws.close(closeCodes.notAdmitted, 'the token differs');
          return;
        }
        socket.off('data', count);
        clearTimeout(this.#proofTimers.get(socket));
        const port = new SocketPort({ ws, socket }, { keepalive: this.#keepalive, share: this.#share });
        if (ownDials.has(name)) ownDials.set(name, port);
        if (name === standbyName) this.#addStandby(port);
        else this.#accept(port);
      });
    });
  }

  /** @returns the client's name, or undefined if it has not proved the token */
  #welcome(ws: WebSocket, data: Buffer, handshake: Handshake): string | undefined {
    try {
      const hello = decodeHello(data);
      if (handshake.whyNotClient(hello, false, []) !== undefined) return undefined;
      const [from, none] = [{ id: 0, name: this.#name }, new Uint8Array()];
      ws.send(handshake.welcome({ version: handshake.version, from, incarnation: none, proof: none }, data));
      return hello.from.name;
    } catch {
      return undefined;
    }
  }

  /** A standby sends when it opened the peer, and receives its rank whenever that may have changed. */
  #addStandby(port: ClientPort): void {
    const sendRanks = (): void => {
      const newestFirst = [...this.#standbys].sort(([, a], [, b]) => b - a);
      for (const [rank, [each]] of newestFirst.entries()) each.postMessage({ rank });
    };
    port.on('message', (message) => {
      if (this.#standbys.has(port)) return;
      this.#standbys.set(port, Number((message as { openedMs?: unknown }).openedMs));
      sendRanks();
    });
    port.on('close', () => {
      if (this.#standbys.delete(port)) sendRanks();
    });
  }
}
