import { checkServerIdentity } from 'node:tls';
import { trustedCertificateOf } from '../auth/certificate-check.js';
import type { OpenSocket } from '../connection/connection.js';
import type { Handshake } from '../auth/handshake.js';
import type { Keepalive } from '../connection/keepalive.js';
import { closeCodes, type Hello } from '../wire/hello.js';
import type { ClientGate, ClientRefusal } from './client-gate.js';
import { ClientShare } from './client-share.js';
import { SocketPort } from './socket-port.js';

/** The accepted client connections. Their number is limited, so that peers can always connect. */
export class ClientPorts {
  readonly #gate: ClientGate;
  readonly #keepalive: Keepalive;
  readonly #max: number;
  readonly #open = new Set<SocketPort>();
  /** By the name of the account. */
  readonly #accounts = new Map<string, { readonly share: ClientShare; readonly ports: Set<SocketPort> }>();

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
    return 'code' in verdict ? verdict : (this.#whyFull(hello.from.name) ?? verdict);
  }

  accept(socket: OpenSocket, name: string): void {
    const refusal = this.#whyFull(name);
    if (refusal !== undefined) {
      socket.ws.close(refusal.code, refusal.reason);
      return;
    }
    const { share, ports } = this.#accounts.get(name) ?? { share: new ClientShare(), ports: new Set<SocketPort>() };
    this.#accounts.set(name, { share, ports });
    if (this.#open.size >= this.#max) {
      const most = this.#most();
      const newest = [...most].at(-1)!;
      for (const each of [most, this.#open]) each.delete(newest);
      newest.terminate('another account needs a connection (limit maxClients)');
    }
    const port = new SocketPort(socket, { keepalive: this.#keepalive, share });
    for (const each of [ports, this.#open]) each.add(port.on('close', () => each.delete(port)));
    const tcp = socket.socket;
    // Read now: a closed socket no longer has it, and the client's last requests may still be running.
    const certificate = name === '' ? undefined : trustedCertificateOf(tcp);
    const isCertifiedFor = (host: string): boolean =>
      certificate !== undefined && checkServerIdentity(host, certificate) === undefined;
    this.#gate.accept(port, { name, address: tcp.remoteAddress ?? '', isCertifiedFor });
  }

  /** The connections of the account that has the most. */
  #most(): Set<SocketPort> {
    return [...this.#accounts.values()].reduce((most, each) => (each.ports.size > most.ports.size ? each : most)).ports;
  }

  /** At the limit, an account takes a connection from one that has at least two more, so that none is locked out. */
  #whyFull(name: string): ClientRefusal | undefined {
    const own = this.#accounts.get(name)?.ports.size ?? 0;
    if (this.#open.size < this.#max || this.#most().size >= own + 2) return undefined;
    return { code: closeCodes.full, reason: `${this.#max} clients are connected here (limit maxClients)` };
  }

  /** Closes gracefully. The clients fail over to other members. */
  close(): void {
    for (const port of this.#open) port.close();
  }
}
