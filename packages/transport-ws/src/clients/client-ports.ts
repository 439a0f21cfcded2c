import { checkServerIdentity } from 'node:tls';
import { trustedCertificateOf } from '../auth/trusted-certificate.js';
import type { OpenSocket } from '../connection/connection.js';
import type { Handshake } from '../auth/handshake.js';
import type { Keepalive } from '../connection/keepalive.js';
import { closeCodes, type Hello } from '../wire/hello.js';
import type { ClientGate, ClientRefusal } from './client-gate.js';
import { ClientShare } from './client-share.js';
import { SocketPort } from './socket-port.js';

/** A client is disconnected when its send backlog exceeds this. It holds several of the largest responses. */
const backlogBytesMax = 256 << 20;

/** The accepted client connections. Their number is limited, so that peers can always connect. */
export class ClientPorts {
  readonly #gate: ClientGate;
  readonly #keepalive: Keepalive;
  readonly #max: number;
  readonly #open = new Set<SocketPort>();
  /** By the name of the account. */
  readonly #shares = new Map<string, ClientShare>();

  constructor(gate: ClientGate, keepalive: Keepalive, max: number) {
    this.#gate = gate;
    this.#keepalive = keepalive;
    this.#max = max;
  }

  get size(): number {
    return this.#open.size;
  }

  /** Also checks capacity before the welcome: a client that is accepted and then dropped would redial immediately. */
  async judge(hello: Hello, handshake: Handshake): Promise<Handshake | ClientRefusal> {
    const verdict = await this.#gate.judge(hello, handshake);
    return 'code' in verdict ? verdict : (this.#whyFull() ?? verdict);
  }

  accept(socket: OpenSocket, name: string): void {
    const refusal = this.#whyFull();
    if (refusal !== undefined) {
      socket.ws.close(refusal.code, refusal.reason);
      return;
    }
    const share = this.#shares.get(name) ?? new ClientShare();
    this.#shares.set(name, share);
    const port = new SocketPort(socket, { backlogBytesMax, keepalive: this.#keepalive, share });
    this.#open.add(port);
    port.on('close', () => this.#open.delete(port));
    const tcp = socket.socket;
    // Read now: a closed socket no longer has it, and the client's last requests may still be running.
    const certificate = name === '' ? undefined : trustedCertificateOf(tcp);
    const isCertifiedFor = (host: string): boolean =>
      certificate !== undefined && checkServerIdentity(host, certificate) === undefined;
    this.#gate.accept(port, { name, address: tcp.remoteAddress ?? '', isCertifiedFor });
  }

  #whyFull(): ClientRefusal | undefined {
    if (this.#open.size < this.#max) return undefined;
    return { code: closeCodes.full, reason: `${this.#max} clients are connected here (limit maxClients)` };
  }

  /** Closes gracefully. The clients fail over to other members. */
  close(): void {
    for (const port of this.#open) port.close();
  }
}
