import type { TransportPeer } from '@coterie/raft';
import { ClusterSecret } from '../auth/cluster-secret.js';
import type { Handshake } from '../auth/handshake.js';
import { closeCodes, type CloseCode, type Hello } from '../wire/hello.js';
import type { ClientPort } from './client-port.js';

/** A remote client whose connection was accepted. */
export interface RemoteClient {
  /** Empty for an unnamed client, which authenticated like a peer. */
  readonly name: string;
  readonly address: string;
  /** Whether the client presented a trusted certificate that is valid for this name or host. */
  readonly isCertifiedFor?: (nameOrHost: string) => boolean;
}

/** Authenticates and serves remote clients. */
export interface ClientService {
  /**
   * Returns how the named client authenticates: with one of its secrets, or with a `'certificate'` for its name.
   * Returns `undefined` for an unknown name.
   */
  proofOf(name: string): readonly string[] | 'certificate' | undefined;
  /** Serves the port until it closes. */
  accept(port: ClientPort, client: RemoteClient): void;
}

/** Why a client is refused. */
export interface ClientRefusal {
  readonly code: CloseCode;
  readonly reason: string;
}

/** Authenticates remote clients. It caches their keys, because deriving one takes tens of milliseconds. */
export class ClientGate {
  readonly #service: ClientService;
  readonly #clusterId: string;
  readonly #peers: () => Iterable<TransportPeer>;
  readonly #keys = new Map<string, Promise<ClusterSecret>>();

  /** @param peers an unnamed client may use the certificate of one of these */
  constructor(service: ClientService, clusterId: string, peers: () => Iterable<TransportPeer>) {
    this.#service = service;
    this.#clusterId = clusterId;
    this.#peers = peers;
  }

  /** @returns the handshake to create the welcome with, or the refusal */
  async judge(hello: Hello, handshake: Handshake): Promise<Handshake | ClientRefusal> {
    const { name } = hello.from;
    if (hello.version !== handshake.version)
      return { code: closeCodes.otherVersion, reason: `protocol ${handshake.version} is spoken here` };
    if (hello.clusterId !== this.#clusterId)
      return { code: closeCodes.otherCluster, reason: 'another cluster lives here' };
    const proof = name === '' ? undefined : this.#service.proofOf(name);
    if (name !== '' && proof === undefined)
      return { code: closeCodes.stranger, reason: `no client is called '${name.slice(0, 64)}' here` };
    const own = Array.isArray(proof)
      ? handshake.withSecret(await this.#keyOf(name, proof as readonly string[]))
      : handshake;
    const authFailure = own.whyNotClient(hello, proof === 'certificate', this.#peers());
    return authFailure === undefined ? own : { code: closeCodes.notAdmitted, reason: authFailure };
  }

  accept(port: ClientPort, client: RemoteClient): void {
    this.#service.accept(port, client);
  }

  #keyOf(name: string, secrets: readonly string[]): Promise<ClusterSecret> {
    let key = this.#keys.get(name);
    if (key === undefined) {
      key = ClusterSecret.of(secrets, this.#clusterId);
      this.#keys.set(name, key);
    }
    return key;
  }
}
