import { CoterieError, invalid } from '@coterie/errors';
import { clearTimeout, setTimeout, wallNow } from '@coterie/system';
import type { Socket } from 'node:net';
import { checkServerIdentity, type ConnectionOptions, type SecureContextOptions } from 'node:tls';
import { msgpackr, ws } from '#libraries';
import { checkDialable, hostOf, isLoopback } from '../address.js';
import { ClusterSecret } from '../auth/cluster-secret.js';
import { Credentials, type CertificateFiles } from '../auth/credentials.js';
import { checkSecretTls, secretDialling } from '../auth/secret-tls.js';
import { dial, DialError, type DialHost } from '../connection/dial.js';
import { Keepalive } from '../connection/keepalive.js';
import type { Logger } from '../logger.js';
import { Sockets } from '../connection/sockets.js';
import type { Streams } from '../options.js';
import type { ClientPort } from './client-port.js';
import { SocketPort } from './socket-port.js';

/** Options for a remote client's connections to members. */
export interface MemberDiallerOptions {
  readonly clusterId: string;
  /** The client's name, if the members list it. */
  readonly name?: string | undefined;
  /** Secrets for mutual authentication with the members. */
  readonly secrets: readonly string[];
  /** TLS settings for `wss:` URLs: options of `tls.connect`, certificate files that can be renewed, or `'secret'`. */
  readonly tls?:
    (SecureContextOptions & CertificateFiles & { readonly servername?: string | undefined }) | 'secret' | undefined;
  /** The URLs that the application gave. A member at another URL may have a certificate for one of their hosts. */
  readonly urls?: readonly string[] | undefined;
  /** Opens the connections, instead of TCP. */
  readonly streams?: Pick<Streams, 'dial'> | undefined;
  /** Allows `ws:` beyond loopback. */
  readonly insecure: boolean;
  /** The connection timeout in ms, including DNS lookup and authentication. */
  readonly dialTimeoutMs: number;
  /** How long a member may be silent, in ms. */
  readonly keepAliveMs: number;
  readonly logger: Logger;
}

/** A connection to a member. */
export interface Dialled {
  readonly port: ClientPort & {
    /** The bytes received, in frames of all kinds. */
    readonly bytesRead: number;
    /** The bytes that wait to be sent. */
    readonly backlogBytes: number;
  };
  readonly member: string;
  /** Whether the connection goes to a loopback address. */
  readonly local: boolean;
}

/** The largest frame accepted from a member. A range response may have 64 MiB. */
const maxFrameBytes = 128 << 20;
/** The number of pings per `keepAliveMs`. */
const ticksPerKeepAlive = 2;
const closeGraceMs = 500;

/** Opens one client's connections to members. */
export class MemberDialler {
  readonly #options: MemberDiallerOptions;
  readonly #sockets = new Sockets();
  readonly #connected = new Set<Socket>();
  #credentials: Credentials | undefined;
  readonly #keepalive: Keepalive;
  readonly #secret: Promise<ClusterSecret>;

  /** @throws CoterieError ERR_INVALID_ARGUMENT for unusable certificates, or a secret that is too short */
  constructor(options: MemberDiallerOptions) {
    this.#options = options;
    if (options.tls === 'secret') checkSecretTls('tls', 'cluster.secret', options.secrets);
    if (options.tls !== undefined) this.#credentials = this.#read();
    this.#keepalive = new Keepalive(Math.ceil(options.keepAliveMs / ticksPerKeepAlive), ticksPerKeepAlive - 1);
    this.#secret = ClusterSecret.of(options.secrets, options.clusterId);
  }

  /**
   * Validates an address without dialing it.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT
   */
  check(url: string, argument: string): void {
    checkDialable(url, this.#options.insecure || /^wss:/i.test(url), argument, this.#options.streams);
  }

  /** @throws DialError */
  async dial(url: string, signal: AbortSignal): Promise<Dialled> {
    this.check(url, 'url');
    const { clusterId, name = '', dialTimeoutMs } = this.#options;
    // Load the libraries while another thread derives the secret's keys. Both take tens of milliseconds, once.
    ws();
    msgpackr();
    const secret = await this.#secret;
    // Reloaded per dial instead of on a timer, because only new connections use the certificate.
    this.#credentials?.refresh();
    const host: DialHost = {
      judge: { self: { id: 0, name }, clusterId, admit: () => true },
      rules: { secret, lenient: false, mutual: false },
      // Loaded only for TLS: parsing the system's CAs would slow down short-lived programs.
      tls: /^wss:/i.test(url) ? this.#tlsFor(url) : {},
      whyRejected: () => this.#credentials?.whyRejected(wallNow()),
      incarnation: new Uint8Array(),
      sockets: this.#sockets,
      streams: this.#options.streams,
      maxFrameBytes,
      connectTimeoutMs: dialTimeoutMs,
      closeGraceMs,
    };
    const open = await dial(host, { id: 0, name: '', address: url }, 'client', signal);
    const { socket, from = '' } = open;
    this.#connected.add(socket);
    socket.once('close', () => this.#connected.delete(socket));
    const port = new SocketPort(open, { keepalive: this.#keepalive });
    return { port, member: from, local: isLoopback(socket.remoteAddress ?? '') };
  }

  #tlsFor(url: string): ConnectionOptions {
    const { servername, ...options } = (this.#credentials ??= this.#read()).dialOptions as ConnectionOptions;
    const check = memberIdentityCheck(url, this.#options.urls ?? [url]);
    return { ...check, ...options, ...(servername === undefined ? {} : { servername }) };
  }

  #read(): Credentials {
    const { tls, logger } = this.#options;
    return new Credentials<SecureContextOptions>(tls === 'secret' ? secretDialling : (tls ?? {}), 'tls', logger);
  }

  ref(): void {
    this.#sockets.ref();
  }

  unref(): void {
    this.#sockets.unref();
  }

  /** Releases every socket, once all ports are closed. Pending data gets up to `graceMs` to be sent. */
  async close(graceMs = closeGraceMs): Promise<void> {
    // Do not wait for the member's close frame, which would delay the process's exit by a round trip.
    for (const socket of this.#connected) socket.destroySoon();
    const graceTimer = setTimeout(() => void this.#sockets.destroyAll(), graceMs);
    await this.#sockets.drained();
    clearTimeout(graceTimer);
    this.#keepalive.stop();
  }
}

/**
 * Converts a failed dial into a permanent error for the caller. Returns `undefined` if a retry or another member may
 * succeed.
 */
export function lastingFault(error: unknown, url: string, clusterId: string): CoterieError | undefined {
  if (!(error instanceof DialError)) return undefined;
  const reason = error.fault?.reason;
  // Use the member's reason without its close code. OpenSSL's messages are unreadable, so use the fault's detail.
  const said = error.message.includes('SSL routines') ? error.fault?.detail : error.message;
  const message = `${url} refuses this client: ${error.closeReason || said}`;
  if (reason === 'other-cluster') return invalid('cluster.id', `'${clusterId}' is wrong: ${message}`);
  if (reason === 'not-admitted' || reason === 'other-list' || error.certificateRejected)
    return new CoterieError('ERR_UNAUTHENTICATED', { message, cause: error });
  if (reason === 'other-version') return new CoterieError('ERR_PROTOCOL', { message, cause: error });
  return undefined;
}

/**
 * The certificate check for a client's connection to `url`.
 *
 * An address that the application gave gets the standard check. At an advertised address, a certificate for any given
 * `wss:` host also passes: members may share one certificate for their service's name, and advertise IP addresses.
 */
function memberIdentityCheck(url: string, given: readonly string[]): Pick<ConnectionOptions, 'checkServerIdentity'> {
  if (given.includes(url)) return {};
  const hosts = [url, ...given.filter((each) => /^wss:/i.test(each))].map((each) => hostOf(new URL(each)));
  return {
    checkServerIdentity: (expected, certificate) =>
      hosts.some((host) => checkServerIdentity(host, certificate) === undefined)
        ? undefined
        : checkServerIdentity(expected, certificate),
  };
}
