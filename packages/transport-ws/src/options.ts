import type { Server as HttpServer } from 'node:http';
import type { Server as HttpsServer, ServerOptions as TlsServerOptions } from 'node:https';
import type { LookupFunction } from 'node:net';
import type { Duplex } from 'node:stream';
import type { ConnectionOptions as TlsClientOptions } from 'node:tls';
import { invalid } from '@coterie/errors';
import type { Random, TransportPeer } from '@coterie/raft';
import { isLoopback } from './address.js';
import type { ClientService } from './clients/client-gate.js';
import type { CertificateFiles } from './auth/credentials.js';
import { secretCharactersMin, secretsMax } from './auth/cluster-secret.js';
import { checkSecretText } from './auth/secret-text.js';
import { checkSecretTls, secretDialling } from './auth/secret-tls.js';
import { checkTlsOptions } from './auth/tls-options.js';
import { silentLogger, type Logger } from './logger.js';
import { maxIncarnationBytes } from './wire/hello.js';

/**
 * The certificate and key, as PEM or as files. With `requestCert`, a dialing peer must present a certificate for its
 * name.
 */
export type TlsListenOptions = TlsServerOptions & CertificateFiles;

/** Listens on a dedicated port. */
export interface ListenOnPort {
  /** 0 picks a free port, which `WsTransport.address` reports. */
  readonly port: number;
  /** Default `127.0.0.1`. A non-loopback host requires `insecure`, or TLS with `secrets` or `requestCert`. */
  readonly host?: string | undefined;
  /** The URL path of the WebSocket upgrade. Default `/`. */
  readonly path?: string | undefined;
  /** Serves `wss:`. `'secret'` needs no certificate, and serves only callers whose `tls` is `'secret'`. */
  readonly tls?: TlsListenOptions | 'secret' | undefined;
  readonly streams?: undefined;
}

/**
 * A network of ordered, reliable byte streams, used instead of TCP. TLS, authentication and the limits run over it.
 * Coterie handles the errors of each stream that it receives, and destroys it. See `docs/guides/implementing-ports.md`.
 * To let the process exit, it may call `unref()` on a stream or the listener, if they have that method.
 */
export interface Streams {
  /**
   * Opens a stream to the member at `url`. Only an error with the code `ECONNREFUSED` means that the member has died.
   * `signal` aborts if the dial is given up before it has returned a stream.
   */
  dial(url: URL, options: { signal: AbortSignal }): Promise<Duplex>;
  /** Starts to pass incoming streams to `accept`. A failure becomes `ERR_LISTEN`. */
  listen(accept: (stream: Duplex) => void): StreamListener | Promise<StreamListener>;
}

/** What {@link Streams.listen} returns, such as a `net.Server`. */
export interface StreamListener {
  /** Stops listening. A promise is awaited for up to `closeGraceMs`. */
  close(): unknown;
}

/** Listens and dials on the application's streams. They never count as loopback. */
export interface ListenOnStreams extends Partial<Record<'port' | 'host' | 'path', undefined>> {
  readonly streams: Streams;
}

/**
 * Shares the application's server. Only the transport receives upgrades on `path`, and only the application's listeners
 * receive the others. A proxy can make any visitor look local, so this requires `secrets`, mutual TLS or `insecure`.
 */
export interface AttachToServer {
  readonly server: HttpServer | HttpsServer;
  readonly path: string;
}

/** The transport's limits. Times are in ms and sizes in bytes. */
export interface WsTransportLimits {
  /** The largest frame sent or accepted. One Raft message must fit. Must be equal on all members. Default 16 MiB. */
  readonly maxFrameBytes: number;
  /** Messages to a peer are dropped while its link has more unsent bytes than this. Default 16 MiB. */
  readonly highWaterBytes: number;
  /** The maximum number of connections of any kind on a dedicated port. Default 12,000. */
  readonly maxConnections: number;
  /** The maximum number of remote client connections. The rest is reserved for peers. Default 10,000. */
  readonly maxClients: number;
  /** The maximum number of connections that have not identified themselves yet. Default 512. */
  readonly maxPendingConnections: number;
  /** The maximum number of pending connections from one address. A new one evicts the oldest. Default 256. */
  readonly maxPendingPerAddress: number;
  /** How long a new connection has to send its hello. Default 5,000. */
  readonly helloTimeoutMs: number;
  /** The dial timeout, including DNS lookup and the hello. Default 2,000. */
  readonly connectTimeoutMs: number;
  /** The initial upper bound of the random reconnect delay. It doubles with each attempt. Default 50. */
  readonly backoffBaseMs: number;
  /** The maximum reconnect delay. Default 1,000. */
  readonly backoffCapMs: number;
  /** How often each end of a connection sends a ping. Default 1,000. */
  readonly pingIntervalMs: number;
  /** The number of consecutive unanswered pings before a connection counts as dead. Default 3. */
  readonly missedPings: number;
  /** How long `close` waits for the other side to receive pending data. Default 500. */
  readonly closeGraceMs: number;
  /** The size of one snapshot chunk. Default 256 KiB. */
  readonly snapshotChunkBytes: number;
  /** The maximum snapshot bytes that are sent but not yet written by the receiver. Default 1 MiB. */
  readonly snapshotWindowBytes: number;
  /** The idle timeout of a snapshot transfer. A receiver that is busy with its disk is not idle. Default 30,000. */
  readonly snapshotStallMs: number;
  /** The maximum connection attempts per transfer. Each must get further than the previous one. Default 5. */
  readonly snapshotAttempts: number;
  /** How often certificate files are reloaded. Default 60,000. */
  readonly certificateRefreshMs: number;
}

/** Options of `WsTransport`. Only `listen` is required. */
export interface WsTransportOptions {
  readonly listen: ListenOnPort | AttachToServer | (ListenOnStreams & Pick<ListenOnPort, 'tls'>);
  /**
   * TLS settings for dialing `wss:` peers: options of `tls.connect`, or certificate files. With `'secret'`, only
   * `secrets` authenticate the listener, and each must have at least 32 characters.
   */
  readonly tls?: (TlsClientOptions & CertificateFiles) | 'secret' | undefined;
  /**
   * Shared secrets for mutual authentication, each at least 16 characters long. They are never transmitted. List one,
   * or two during rotation. Default: none.
   */
  readonly secrets?: readonly string[] | undefined;
  /**
   * For securing a running cluster: also accepts unauthenticated peers, accepts connections without TLS on a dedicated
   * port, and dials both with and without TLS. Default false.
   */
  readonly lenient?: boolean | undefined;
  /** With `requestCert`, requires a peer's certificate to match its name or the host of its address. Default false. */
  readonly checkNames?: boolean | undefined;
  /** Allows listening and dialing beyond loopback without TLS or without authentication. Default false. */
  readonly insecure?: boolean | undefined;
  /**
   * Browser origins that may connect, such as `https://app.example`. Default: none, because web pages can reach
   * loopback.
   */
  readonly origins?: readonly string[] | undefined;
  /** Opaque bytes that are passed to the other side's `admit`. At most 256 bytes. Default: empty. */
  readonly incarnation?: Uint8Array | undefined;
  /**
   * A final check on a peer whose hello is valid. If it throws, the peer is refused. Default: accept all listed peers.
   */
  readonly admit?: ((peer: TransportPeer, incarnation: Uint8Array) => boolean) | undefined;
  /** Serves remote clients on the same port. By default, clients are refused. */
  readonly clients?: ClientService | undefined;
  /** Resolves a host name, at every dial. Default `dns.lookup`. */
  readonly lookup?: LookupFunction | undefined;
  /** A certificate for this DNS name identifies any peer. Replicas with changing addresses can share one. */
  readonly serviceName?: string | undefined;
  /** The source of reconnect jitter. Default `Math.random`. */
  readonly random?: Random | undefined;
  /** Default: silent. */
  readonly logger?: Logger | undefined;
  readonly limits?: { readonly [K in keyof WsTransportLimits]?: WsTransportLimits[K] | undefined } | undefined;
}

/** Options with every default filled in. */
export interface CompleteOptions {
  readonly listen: WsTransportOptions['listen'];
  readonly tls: TlsClientOptions & CertificateFiles;
  readonly secrets: readonly string[];
  readonly lenient: boolean;
  /** A dialing peer must present a trusted certificate for its name. */
  readonly mutual: boolean;
  /** Whether connections over TLS are mutually authenticated. */
  readonly proves: boolean;
  readonly insecure: boolean;
  readonly origins: readonly string[];
  readonly incarnation: Uint8Array;
  readonly admit: (peer: TransportPeer, incarnation: Uint8Array) => boolean;
  readonly clients: ClientService | undefined;
  readonly streams: Streams | undefined;
  readonly lookup: LookupFunction | undefined;
  readonly serviceName: string | undefined;
  readonly random: Random;
  readonly logger: Logger;
  readonly limits: WsTransportLimits;
}

const defaultLimits: WsTransportLimits = {
  maxFrameBytes: 16 << 20,
  highWaterBytes: 16 << 20,
  maxConnections: 12_000,
  maxClients: 10_000,
  maxPendingConnections: 512,
  maxPendingPerAddress: 256,
  helloTimeoutMs: 5_000,
  connectTimeoutMs: 2_000,
  backoffBaseMs: 50,
  backoffCapMs: 1_000,
  pingIntervalMs: 1_000,
  missedPings: 3,
  closeGraceMs: 500,
  snapshotChunkBytes: 256 << 10,
  snapshotWindowBytes: 1 << 20,
  snapshotStallMs: 30_000,
  snapshotAttempts: 5,
  certificateRefreshMs: 60_000,
};

/** @throws CoterieError ERR_INVALID_ARGUMENT that names the option */
export function completeOptions(options: WsTransportOptions): CompleteOptions {
  const insecure = options.insecure ?? false;
  const incarnation = options.incarnation ?? new Uint8Array();
  if (incarnation.length > maxIncarnationBytes)
    throw invalid('incarnation', `has ${incarnation.length} bytes, more than ${maxIncarnationBytes}`);
  checkSecrets(options.secrets);
  const secrets = options.secrets ?? [];
  checkListen(options.listen);
  checkOptionNames('', options, known.split(' '));
  checkOptionNames('listen.', options.listen, ['port', 'host', 'path', 'tls', 'server', 'streams']);
  checkOptionNames('limits.', options.limits ?? {}, Object.keys(defaultLimits));
  for (const name of ['insecure', 'lenient', 'checkNames'] as const)
    if (options[name] !== undefined && typeof options[name] !== 'boolean') throw invalid(name, 'must be true or false');
  if ('tls' in options.listen) checkTlsOptions('listen.tls', options.listen.tls);
  checkTlsOptions('tls', options.tls);
  if (options.tls === 'secret') checkSecretTls('tls', 'secrets', secrets);
  if ('tls' in options.listen && options.listen.tls === 'secret') checkSecretTls('listen.tls', 'secrets', secrets);
  const lenient = options.lenient ?? false;
  const mutual = asksForCertificates(options);
  const proves = secrets.length > 0 || (mutual && showsOne(options.tls));
  checkReach(options.listen, insecure || lenient, proves);
  return {
    listen: options.listen,
    tls: options.tls === 'secret' ? secretDialling : (options.tls ?? {}),
    secrets,
    lenient,
    mutual,
    proves,
    insecure,
    origins: options.origins ?? [],
    incarnation: new Uint8Array(incarnation),
    admit: options.admit ?? (() => true),
    clients: options.clients,
    streams: 'streams' in options.listen ? options.listen.streams : undefined,
    lookup: options.lookup,
    serviceName: options.serviceName,
    random: options.random ?? { nextInt: (n) => Math.floor(Math.random() * n) },
    logger: options.logger ?? silentLogger,
    limits: completeLimits(options.limits ?? {}),
  };
}

const known =
  'listen tls secrets lenient checkNames insecure origins incarnation admit ' +
  'clients lookup serviceName random logger limits';

function checkOptionNames(prefix: string, given: object, names: readonly string[]): void {
  const name = Object.keys(given).find((each) => !names.includes(each));
  if (name === undefined) return;
  const option = prefix + name;
  if (/^secrets?$/i.test(name)) throw invalid(option, 'is not an option: write secrets: [secret] beside listen');
  if (name === 'streams') throw invalid(option, 'is not an option: write listen: { streams }');
  throw invalid(option, `is not an option: the options are ${names.join(', ')}`);
}

function checkSecrets(secrets: unknown): void {
  if (secrets === undefined) return;
  if (!Array.isArray(secrets) || secrets.length < 1 || secrets.length > secretsMax)
    throw invalid('secrets', `must be a list of one secret, or of ${secretsMax} during a rotation`);
  for (const secret of secrets) {
    if (typeof secret !== 'string' || secret.length < secretCharactersMin || secret.trim() === '')
      throw invalid('secrets', `must each have ${secretCharactersMin} characters or more, and not be blank`);
    checkSecretText('secrets', secret);
  }
}

/** Whether callers have to show a certificate that names them. */
function asksForCertificates({ listen, secrets = [], tls, checkNames }: WsTransportOptions): boolean {
  if (checkNames !== true) return false;
  if (!('server' in listen)) return listen.tls !== 'secret' && listen.tls?.requestCert === true;
  // An application's server may request certificates from its own users, perhaps from another CA. So they count there
  // only if nothing else authenticates a peer. The server's type does not declare the options that it was created with.
  return (listen.server as { requestCert?: boolean }).requestCert === true && secrets.length === 0 && showsOne(tls);
}

function showsOne(tls: WsTransportOptions['tls']): boolean {
  return tls !== 'secret' && (tls?.cert !== undefined || tls?.certFile !== undefined || tls?.pfx !== undefined);
}

/**
 * Returns the transport's limits with their defaults.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT that names the limit below `option`
 */
export function completeLimits(given: NonNullable<WsTransportOptions['limits']>, option = 'limits'): WsTransportLimits {
  const limits = { ...defaultLimits };
  for (const name of Object.keys(defaultLimits) as (keyof WsTransportLimits)[]) {
    const value = given[name] ?? defaultLimits[name];
    if (!Number.isSafeInteger(value) || value < 1 || value > 0x7fff_ffff)
      throw invalid(`${option}.${name}`, `must be a whole number in [1, 2147483647], got ${String(value)}`);
    limits[name] = value;
  }
  if (limits.snapshotWindowBytes < limits.snapshotChunkBytes)
    throw invalid(`${option}.snapshotWindowBytes`, 'must hold at least one snapshotChunkBytes');
  if (limits.maxFrameBytes < limits.snapshotChunkBytes + 1024)
    throw invalid(`${option}.maxFrameBytes`, 'must hold a snapshot chunk and 1 KiB more');
  return limits;
}

function checkListen(listen: WsTransportOptions['listen'] | undefined): void {
  if (typeof listen !== 'object' || listen === null) throw invalid('listen', 'must be { port } or { server, path }');
  if ('streams' in listen && listen.streams !== undefined) checkStreams(listen);
  if ('server' in listen) {
    if (typeof listen.server?.on !== 'function')
      throw invalid('listen.server', 'must be an http.Server or https.Server');
    checkPath(listen.path);
    return;
  }
  if (listen.streams !== undefined) return;
  const { port, host = '127.0.0.1', path = '/' } = listen;
  if (!Number.isInteger(port) || port < 0 || port > 65_535)
    throw invalid('listen.port', `must be a whole number in [0, 65535], got ${String(port)}`);
  if (typeof host !== 'string' || host === '') throw invalid('listen.host', 'must be a host name or an address');
  checkPath(path);
}

/**
 * Checks a `listen` option that has `streams`.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT that names the option
 */
export function checkStreams(listen: object): void {
  const { streams } = listen as { streams?: Partial<Streams> };
  if (typeof streams?.dial !== 'function' || typeof streams.listen !== 'function')
    throw invalid('listen.streams', 'must have the methods dial and listen');
  for (const name of ['port', 'host', 'server', 'path'])
    if (Reflect.get(listen, name) !== undefined) throw invalid(`listen.${name}`, 'cannot be combined with streams');
}

function checkReach(listen: WsTransportOptions['listen'], insecure: boolean, proves: boolean): void {
  if (insecure) return;
  if ('server' in listen) {
    if (proves) return;
    const remedies = 'set a secret (run `coterie secret`) or mutual TLS, or set insecure to allow it';
    throw invalid('listen.server', `would accept every visitor of that server as a peer: ${remedies}`);
  }
  if (!listen.streams && isLoopback(listen.host ?? '127.0.0.1')) return;
  if (listen.tls !== undefined && proves) return;
  const missing = listen.tls === undefined ? 'listen.tls is not set' : 'peers are not authenticated';
  if (listen.streams) throw invalid('listen.streams', `are not loopback and ${missing}: set insecure to allow it`);
  throw invalid('listen.host', `${listen.host} is beyond loopback and ${missing}: set insecure to allow it`);
}

function checkPath(path: unknown): void {
  if (typeof path !== 'string' || !path.startsWith('/') || /[?#\s]/.test(path))
    throw invalid('listen.path', `must begin with / and hold no query, got ${String(path)}`);
}
