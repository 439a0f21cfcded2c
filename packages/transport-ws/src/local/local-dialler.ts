import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:net';
import { CoterieError } from '@coterie/errors';
import { ClusterSecret } from '../auth/cluster-secret.js';
import type { Dialled } from '../clients/member-dialler.js';
import { SocketPort } from '../clients/socket-port.js';
import { dial } from '../connection/dial.js';
import { Keepalive } from '../connection/keepalive.js';
import { Sockets } from '../connection/sockets.js';
import { readEndpoint, socketPath, standbyName } from './endpoint.js';
import { ownDials } from './local-server.js';

/** The member that a data directory must belong to. */
export interface ExpectedPeer {
  readonly clusterId: string;
  /** Undefined accepts any name. */
  readonly name: string | undefined;
}

interface LocalDiallerOptions {
  readonly dataDir: string;
  readonly expected?: ExpectedPeer | undefined;
  /** How long the host may be silent, in ms. */
  readonly keepAliveMs: number;
}

const limits = { maxFrameBytes: 128 << 20, connectTimeoutMs: 2_000, closeGraceMs: 500 };

/** Opens connections to the process that hosts a data directory. They never keep this process alive. */
export class LocalDialler {
  readonly #options: LocalDiallerOptions;
  readonly #sockets = new Sockets();
  readonly #keepalive: Keepalive;

  constructor(options: LocalDiallerOptions) {
    this.#options = options;
    this.#keepalive = new Keepalive(Math.ceil(options.keepAliveMs / 2), 1);
    this.#sockets.unref();
  }

  /**
   * @param name without one, messages to a host in this thread pass in memory. With '', they always use the socket
   * @throws CoterieError ERR_DATA_DIR_MISMATCH; another Error if no host has accepted the connection
   */
  async dial(signal: AbortSignal, name: string = randomUUID()): Promise<Dialled> {
    const { dataDir, expected } = this.#options;
    const { clusterId, address, token } = readEndpoint(dataDir);
    const socket = connect(socketPath(dataDir, address)).on('error', () => undefined);
    this.#sockets.track(socket);
    // Windows waits for a busy pipe. The upgrade clears this timeout.
    socket.setTimeout(limits.connectTimeoutMs, () => socket.destroy(new Error('the host does not answer')));
    if (name !== '' && name !== standbyName) ownDials.set(name, undefined);
    try {
      // First, because it is the cheapest way to find out that the host is gone.
      await once(socket, 'connect', { signal });
      const judge = { self: { id: 0, name }, clusterId, admit: () => true };
      const rules = { secret: ClusterSecret.ofKey(Buffer.from(token, 'hex')), lenient: false, mutual: false };
      const host = { ...limits, judge, rules, socket, sockets: this.#sockets, tls: {}, incarnation: new Uint8Array() };
      const open = await dial(host, { id: 0, name: '', address: 'ws://127.0.0.1' }, 'client', signal);
      const member = open.from ?? '';
      if (expected !== undefined && (expected.clusterId !== clusterId || (expected.name ?? member) !== member)) {
        const message = `the data directory ${dataDir} belongs to the member '${member}' of the cluster '${clusterId}': correct name and cluster.id, or choose another directory`;
        throw new CoterieError('ERR_DATA_DIR_MISMATCH', { message });
      }
      // With one frame per iteration, a worker and its host would take turns instead of working at the same time.
      const port = new SocketPort(open, { keepalive: this.#keepalive, frameMessagesMax: 32 });
      ownDials.get(name)?.pair(port);
      return { port, member, local: true };
    } catch (error) {
      socket.destroy();
      throw error;
    } finally {
      ownDials.delete(name);
    }
  }

  /**
   * Connects as a process that could take over.
   *
   * @param openedMs when this process opened the peer, by the system clock
   * @returns `rank`, which resolves when the connection is lost, with the number of newer processes
   */
  async standBy(
    openedMs: number,
    signal: AbortSignal,
  ): Promise<{ readonly rank: Promise<number>; readonly member?: string }> {
    const { port, member } = await this.dial(signal, standbyName);
    let rank = 0;
    port.on('message', (message) => (rank = (message as { rank?: number }).rank ?? rank));
    port.postMessage({ openedMs });
    return { member, rank: new Promise((resolve) => port.on('close', () => resolve(rank))) };
  }

  /** Drops all connections. */
  close(): void {
    this.#keepalive.stop();
    void this.#sockets.destroyAll();
  }
}
