import type { IncomingMessage } from 'node:http';
import { isIP, connect as connectTcp, type LookupFunction, type Socket } from 'node:net';
import { checkServerIdentity, connect as connectTls, type ConnectionOptions as TlsClientOptions } from 'node:tls';
import type { LinkFault, TransportPeer, UnreachableReason } from '@coterie/raft';
import type { ClientOptions, RawData } from 'ws';
import { ws as library } from '#libraries';
import { hostOf } from '../address.js';
import { explainDialError, faultOfClose, faultOfError, faultOfSilence, faultOfStatus } from './dial-fault.js';
import { Handshake, type HandshakeRules } from '../auth/handshake.js';
import { decodeWelcome, checkWelcome, type Hello, type HelloContext, type Lane, type Welcome } from '../wire/hello.js';
import { pendingPongsMax, type OpenSocket } from './connection.js';
import { formatOffer, newestOffer, parseOffer, protocolHeader } from '../wire/protocol-header.js';
import { lookupForDial } from './slow-lookups.js';
import type { Sockets } from './sockets.js';
import { socketOver, streamBeneath } from './stream-socket.js';
import type { Streams } from '../options.js';
import { clearTimeout, setTimeout } from '@coterie/system';

export interface DialHost {
  readonly judge: Pick<HelloContext, 'self' | 'clusterId' | 'admit'>;
  readonly rules: HandshakeRules;
  readonly tls: TlsClientOptions;
  /** The listener's certificate may be for the name in its welcome, instead of the dialed host. */
  readonly anyName?: boolean | undefined;
  /** An open connection to use instead of the peer's address. */
  readonly socket?: Socket | undefined;
  /** Replaces TCP and DNS. */
  readonly streams?: Pick<Streams, 'dial'> | undefined;
  readonly lookup?: LookupFunction | undefined;
  /** Why a listener is likely to reject the certificate in `tls`, if a reason is known. */
  whyRejected?(): string | undefined;
  readonly incarnation: Uint8Array;
  readonly sockets: Sockets;
  readonly maxFrameBytes: number;
  readonly connectTimeoutMs: number;
  readonly closeGraceMs: number;
}

/** A failed dial. */
export class DialError extends Error {
  override readonly name = 'DialError';
  readonly reason: UnreachableReason;
  /** Undefined if the dial was aborted locally. */
  readonly fault: LinkFault | undefined;
  /** The socket error's code, if any. */
  readonly code: string | undefined;
  /** The reason in the listener's close frame, if it sent one. */
  closeReason: string | undefined;
  /** The listener hung up on a certificate that is known to be invalid. */
  certificateRejected = false;

  constructor(message: string, reason: UnreachableReason, fault?: LinkFault, code?: string) {
    super(message);
    this.reason = reason;
    this.fault = fault;
    this.code = code;
  }
}

/**
 * A zero mask. RFC 6455 §5.3 masks client frames so that a web page cannot send chosen bytes through a proxy that
 * mistakes them for HTTP. No page is involved here, and a zero mask saves a copy and a pass over the payload.
 */
const noMask = (mask: Buffer): void => void mask.fill(0);

/**
 * Connects, sends the hello and waits for the welcome, all within `connectTimeoutMs`.
 *
 * After its welcome, the listener must wait for the dialler to send first: messages that arrive before the caller adds
 * a message listener are lost. All lanes follow this rule.
 *
 * @throws DialError
 */
export function dial(host: DialHost, peer: TransportPeer, lane: Lane, signal: AbortSignal): Promise<OpenSocket> {
  return new Promise((resolve, reject) => {
    if (signal.aborted) {
      reject(new DialError('given up', 'unreachable'));
      return;
    }
    const socket = host.socket ?? openSocket(host, peer);
    const raw = streamBeneath(socket);
    let namePending = host.streams === undefined && isIP(hostOf(new URL(peer.address))) === 0;
    socket.once('lookup', () => (namePending = false));
    let secured = false;
    socket.once('secureConnect', () => (secured = true));
    const offer = newestOffer();
    const headers = { [protocolHeader]: formatOffer(offer) };
    const ws = new (library().WebSocket)(peer.address, { ...clientOptions(host, socket), headers });
    let handshake: Handshake | undefined;
    let hello: Uint8Array = new Uint8Array();
    let failure: DialError | undefined;
    const fail = (message: string, fault?: LinkFault): void => {
      failure ??= new DialError(message, 'unreachable', fault);
      ws.terminate();
    };
    const late = (): void =>
      fail(`no answer within ${host.connectTimeoutMs} ms`, faultOfSilence(raw, namePending, host.connectTimeoutMs));
    const timer = setTimeout(late, host.connectTimeoutMs).unref();
    const give = (): void => fail('given up');
    const settle = (): void => {
      clearTimeout(timer);
      signal.removeEventListener('abort', give);
      ws.off('message', answer);
      ws.off('close', closed);
    };
    const answer = (data: RawData): void => {
      const welcome = checkAnswer(data, peer, host, handshake!, hello);
      if ('reason' in welcome) {
        fail(welcome.detail, welcome);
        return;
      }
      settle();
      resolve({ ws, socket, from: welcome.from.name });
    };
    const closed = (code: number, reason: Buffer): void => {
      settle();
      const text = reason.toString();
      const said = text === '' ? `closed: ${code}` : `refused: ${code} ${text}`;
      failure ??= new DialError(said, 'unreachable', faultOfClose(code, text, peer, host.judge.clusterId));
      failure.closeReason = text;
      reject(failure);
    };
    signal.addEventListener('abort', give, { once: true });
    ws.on('message', answer);
    ws.on('close', closed);
    // This listener is never removed: an unhandled 'error' would end the process.
    ws.on('error', (error) => {
      failure ??= socketFailure(error, peer, host, secured && handshake === undefined);
    });
    ws.on('unexpected-response', (_request, { statusCode = 0 }) => {
      fail(`Unexpected server response: ${statusCode}`, faultOfStatus(statusCode, peer));
    });
    ws.once('upgrade', (response: IncomingMessage) => {
      const answer = parseOffer(response.headers[protocolHeader]);
      handshake = new Handshake(host.rules, socket, answer === undefined ? undefined : [offer, answer]);
    });
    ws.once('open', () => {
      hello = handshake!.hello({ ...helloOf(host, peer, lane), version: handshake!.version });
      ws.send(hello);
    });
  });
}

function checkAnswer(
  data: RawData,
  peer: TransportPeer,
  { judge, anyName }: DialHost,
  handshake: Handshake,
  hello: Uint8Array,
): LinkFault | Welcome {
  try {
    if (!Buffer.isBuffer(data)) return { reason: 'foreign', detail: 'an answer in pieces' };
    const welcome = decodeWelcome(data);
    if (anyName === true && !handshake.isCertifiedAs({ ...peer, name: welcome.from.name }))
      return { reason: 'tls', detail: 'its certificate is neither for that host nor for its name' };
    return (
      checkWelcome(welcome, peer, (...known) => judge.admit(...known), handshake.ofWelcome(welcome, hello)) ?? welcome
    );
  } catch (error) {
    return { reason: 'foreign', detail: error instanceof Error ? error.message : String(error) };
  }
}

function helloOf({ judge, incarnation }: DialHost, { id, name }: TransportPeer, lane: Lane): Omit<Hello, 'version'> {
  const { clusterId, self: from } = judge;
  return { lane, clusterId, from, to: { id, name }, incarnation, proof: new Uint8Array() };
}

/** @param beforeUpgrade our side of the TLS handshake had finished, and the listener had not answered since */
function socketFailure(given: Error, peer: TransportPeer, host: DialHost, beforeUpgrade: boolean): DialError {
  const error = explainDialError(given);
  const { code } = error;
  // A Node server hangs up without an alert on a client certificate that it does not trust.
  const { cert, pfx } = host.tls;
  if (beforeUpgrade && (code === 'ECONNRESET' || code === 'EPIPE') && (cert ?? pfx) !== undefined) {
    const why = host.whyRejected?.();
    const detail =
      why === undefined
        ? 'it closed the connection after the TLS handshake: it is stopping, or does not trust the certificate presented to it'
        : `it rejects the certificate presented to it: ${why}`;
    const failure = new DialError(detail, 'unreachable', { reason: 'tls', detail }, code);
    failure.certificateRejected = why !== undefined;
    return failure;
  }
  // A TLS server hangs up on a plain request.
  const hungUp = code === 'ECONNRESET' && new URL(peer.address).protocol === 'ws:';
  // Only a closed port counts as refused: the Raft driver concludes from it that the process has died.
  return new DialError(
    hungUp ? 'it closed the connection (if it uses TLS, write wss: in its address)' : error.message,
    code === 'ECONNREFUSED' ? 'refused' : 'unreachable',
    faultOfError(error, peer),
    code,
  );
}

/** Every connection to a member's URL starts here, so none can bypass `streams`. */
function openSocket(dialHost: DialHost, peer: TransportPeer): Socket {
  const { tls, sockets, rules, anyName, connectTimeoutMs, streams } = dialHost;
  const url = new URL(peer.address);
  const host = hostOf(url);
  const secure = url.protocol === 'wss:';
  const port = url.port === '' ? (secure ? 443 : 80) : Number(url.port);
  const servername = isIP(host) === 0 ? host : '';
  // Dialled in a microtask, a stream that fails at once gets its listeners before it emits the error.
  const stream = streams && socketOver((signal) => Promise.resolve().then(() => streams.dial(url, { signal })));
  // A TLS socket does not pass `ref` and `unref` on to a stream.
  if (stream !== undefined) sockets.track(stream);
  const target = { host, port, socket: stream, lookup: lookupForDial(dialHost.lookup, connectTimeoutMs / 2) };
  // The certificate may name the host or the peer: under the cluster's own CA, both identify the peer.
  const checkIdentity: typeof checkServerIdentity = (expected, certificate) => {
    const fault = anyName === true ? undefined : checkServerIdentity(expected, certificate);
    const { serviceName } = rules;
    if (serviceName !== undefined && checkServerIdentity(serviceName, certificate) === undefined) return undefined;
    // Clients know the addresses of members, and not their names.
    return fault === undefined || peer.name === '' ? fault : checkServerIdentity(peer.name, certificate);
  };
  const socket = secure
    ? connectTls({ checkServerIdentity: checkIdentity, servername, ...tls, ...target, ALPNProtocols: ['http/1.1'] })
    : (stream ?? connectTcp(target));
  sockets.track(socket);
  return socket;
}

function clientOptions(
  host: DialHost,
  socket: Socket,
): ClientOptions & { closeTimeout: number; maxPendingAutoPongs: number } {
  return {
    perMessageDeflate: false,
    followRedirects: false,
    maxPayload: host.maxFrameBytes,
    generateMask: noMask,
    closeTimeout: host.closeGraceMs,
    maxPendingAutoPongs: pendingPongsMax,
    createConnection: () => socket,
  };
}
