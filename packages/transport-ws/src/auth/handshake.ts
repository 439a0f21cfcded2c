import type { Socket } from 'node:net';
import { checkServerIdentity, TLSSocket } from 'node:tls';
import type { TransportCaller, TransportPeer } from '@coterie/raft';
import { hostOf } from '../address.js';
import { channelOf, type ClusterSecret, type Prover, type Transcript } from './cluster-secret.js';
import { trustedCertificateOf } from './certificate-check.js';
import {
  encodeHello,
  encodeWelcome,
  protocolVersion,
  type Authentication,
  type Hello,
  type Welcome,
} from '../wire/hello.js';
import { formatOffer, type Offer } from '../wire/protocol-header.js';

/** The authentication that both ends of a connection require. */
export interface HandshakeRules {
  readonly secret: ClusterSecret;
  /** Also accepts unauthenticated peers, while a running cluster is being secured. */
  readonly lenient: boolean;
  /** The dialler must present a trusted certificate with its name. */
  readonly mutual: boolean;
  /** A certificate for this name identifies any listed peer. It gives no right to join. */
  readonly serviceName?: string | undefined;
}

/** Not only `cluster.secret differs`, at which a dialler of 0.9.0 tries other spellings of its secret. */
const wrongSecret = 'cluster.secret differs (ignoring surrounding white space)';

/** Creates and verifies the proofs of one connection. */
export class Handshake {
  readonly version: number;
  readonly #rules: HandshakeRules;
  readonly #socket: Socket;
  readonly #offers: readonly [dialler: Offer, listener: Offer] | undefined;
  readonly #transcript: Pick<Transcript, 'channel' | 'nonces'>;
  /** Whether the other end has sent a valid proof. */
  #isProven = false;

  /** @param offers undefined if one end speaks only protocol 1, which has no proofs */
  constructor(rules: HandshakeRules, socket: Socket, offers: readonly [dialler: Offer, listener: Offer] | undefined) {
    this.#rules = rules;
    this.#socket = socket;
    this.#offers = offers;
    this.version = offers?.[1].version ?? protocolVersion;
    const nonces =
      offers === undefined ? (['', ''] as const) : ([formatOffer(offers[0]), formatOffer(offers[1])] as const);
    this.#transcript = { channel: channelOf(socket), nonces };
  }

  /** The same handshake with another secret, such as a named client's. */
  withSecret(secret: ClusterSecret): Handshake {
    return new Handshake({ ...this.#rules, secret }, this.#socket, this.#offers);
  }

  /** Encodes a hello with its proof. */
  hello(bare: Hello): Uint8Array {
    return encodeHello({ ...bare, proof: this.#prove('dialler', [encodeHello(bare)]) });
  }

  /** @param hello the encoded hello, as it was transmitted */
  welcome(bare: Welcome, hello: Uint8Array): Uint8Array {
    return encodeWelcome({ ...bare, proof: this.#prove('listener', [hello, encodeWelcome(bare)]) });
  }

  ofHello(hello: Hello): Authentication {
    const messages = [withoutProof(hello)];
    return {
      version: this.version,
      whyNot: (peer) => this.#whyUnproven(hello.proof, 'dialler', messages) ?? this.#whyUncertified(peer),
    };
  }

  /** The sender of a request needs the secret and a trusted certificate like a peer, but no particular name. */
  ofRequest(hello: Hello): Authentication {
    const { mutual, lenient } = this.#rules;
    const untrusted = mutual && !lenient && !this.#isTrusted;
    const whyNot = (): string | undefined =>
      this.#whyUnproven(hello.proof, 'dialler', [withoutProof(hello)]) ??
      (untrusted ? 'a certificate that is trusted here is missing' : undefined);
    return { version: this.version, whyNot };
  }

  /**
   * What the sender of a request has proven, once {@link ofRequest} has passed. Its own address never counts: the
   * certificate authority may have issued certificates for any number of hosts.
   *
   * @param listed the listed peers with the sender's name
   */
  credentialOf(hello: Hello, listed: readonly TransportPeer[]): TransportCaller['credential'] {
    const { secret, mutual, lenient } = this.#rules;
    if (secret.isSet ? this.#isProven : !mutual && !lenient) return 'cluster';
    const socket = this.#socket;
    if (!mutual || !(socket instanceof TLSSocket) || !this.#isTrusted) return 'none';
    if (isNamed(socket, { id: 0, name: hello.from.name, address: '' })) return 'name';
    return listed.some((peer) => isNamed(socket, peer)) ? 'host' : 'none';
  }

  /** Whether the other end's certificate is for a peer's host or name. Without TLS there is none to contradict. */
  isCertifiedAs(peer: TransportPeer): boolean {
    const socket = this.#socket;
    const names = [peer.name, this.#rules.serviceName ?? peer.name];
    return !(socket instanceof TLSSocket) || names.some((name) => isNamed(socket, { ...peer, name }));
  }

  get #isTrusted(): boolean {
    return trustedCertificateOf(this.#socket) !== undefined;
  }

  /**
   * Why a remote client fails authentication, or `undefined` if it passes.
   * @param certified the client authenticates with a certificate for its name instead of a proof
   * @param peers without a secret, an unnamed client may use the certificate of one of these
   */
  whyNotClient(hello: Hello, certified: boolean, peers: Iterable<TransportPeer>): string | undefined {
    const messages = [withoutProof(hello)];
    const unproven = certified ? undefined : this.#whyUnproven(hello.proof, 'dialler', messages);
    const { mutual, lenient, secret } = this.#rules;
    if (unproven !== undefined || (!certified && (!mutual || lenient))) return unproven;
    const socket = this.#socket;
    if (!(socket instanceof TLSSocket) || !this.#isTrusted) return 'a certificate that is trusted here is missing';
    if (!certified && secret.isSet) return undefined;
    const { name } = hello.from;
    const owners = certified ? [{ id: 0, name, address: '' }] : [...peers];
    return owners.some((owner) => isNamed(socket, owner)) ? undefined : 'the certificate is for another name';
  }

  ofWelcome(welcome: Welcome, hello: Uint8Array): Authentication {
    const messages = [hello, encodeWelcome({ ...welcome, proof: new Uint8Array() })];
    return { version: this.version, whyNot: () => this.#whyUnproven(welcome.proof, 'listener', messages) };
  }

  #prove(prover: Prover, messages: readonly Uint8Array[]): Uint8Array {
    if (this.version === protocolVersion) return new Uint8Array();
    return this.#rules.secret.prove(prover, { ...this.#transcript, messages });
  }

  #whyUnproven(proof: Uint8Array, prover: Prover, messages: readonly Uint8Array[]): string | undefined {
    const { secret, lenient } = this.#rules;
    if (this.version === protocolVersion && proof.length > 0) return 'protocol 1 has no proofs';
    // Without a local secret, a proof is ignored: it comes from a cluster that is being secured.
    if (!secret.isSet) return undefined;
    if (proof.length === 0 && lenient) return undefined;
    if (proof.length === 0)
      return prover === 'listener' ? 'it proves no cluster.secret' : 'a proof of cluster.secret is missing';
    // Before TLS 1.3, two sessions may share a master secret, so a proof would be valid on both (RFC 9266 §5).
    const socket = this.#socket;
    if (socket instanceof TLSSocket && socket.getProtocol() !== 'TLSv1.3') return 'a proof needs TLS 1.3';
    this.#isProven = secret.accepts(proof, prover, { ...this.#transcript, messages });
    return this.#isProven ? undefined : wrongSecret;
  }

  #whyUncertified(peer: TransportPeer): string | undefined {
    const { mutual, lenient, serviceName } = this.#rules;
    if (!mutual || lenient) return undefined;
    const socket = this.#socket;
    if (!(socket instanceof TLSSocket) || !this.#isTrusted) return 'a certificate that is trusted here is missing';
    const shared = serviceName !== undefined && isNamed(socket, { id: 0, name: serviceName, address: '' });
    return shared || isNamed(socket, peer) ? undefined : 'the certificate is for another name';
  }
}

function withoutProof(hello: Hello): Uint8Array {
  return encodeHello({ ...hello, proof: new Uint8Array() });
}

/** Whether the remote certificate is valid for the peer's host or name. */
function isNamed(socket: TLSSocket, { name, address }: TransportPeer): boolean {
  const certificate = socket.getPeerCertificate();
  const hosts = address === '' ? [] : [hostOf(new URL(address))];
  return [...hosts, name].some((each) => checkServerIdentity(each, certificate) === undefined);
}
