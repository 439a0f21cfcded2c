import cluster from 'node:cluster';
import type { Socket } from 'node:net';
import type { LinkFault, TransportPeer } from '@coterie/raft';
import { closeCodes } from '../wire/hello.js';
import { StreamError } from './stream-socket.js';

/** `node:cluster` distributes the connections to a shared port round-robin among its workers. */
export const sharedPortHint = cluster.isWorker
  ? ' (node:cluster workers share a port that they all listen on: each peer needs one of its own)'
  : '';

/** The error codes of DNS lookups (https://nodejs.org/api/dns.html#error-codes, getaddrinfo(3)). */
const lookupCodes = new Set(['ENOTFOUND', 'EAI_AGAIN', 'EAI_NONAME', 'EAI_NODATA', 'EAI_FAIL']);
const routeCodes = new Set(['EHOSTUNREACH', 'ENETUNREACH', 'EHOSTDOWN', 'ENETDOWN', 'ETIMEDOUT']);
/** The alert of a listener without a certificate. Node reports it as EPROTO if a write is pending. */
const noCertificate = 'ERR_SSL_SSLV3_ALERT_HANDSHAKE_FAILURE';

/** Gives a socket error a message that names its cause. Node's own is empty or cryptic for the cases below. */
export function explainDialError(error: NodeJS.ErrnoException): NodeJS.ErrnoException {
  const reworded = (message: string, code = error.code): NodeJS.ErrnoException =>
    Object.assign(new Error(message, { cause: error }), code === undefined ? {} : { code });
  if (error instanceof AggregateError) {
    // One error per address of the host. An address family without a route says nothing about the listener.
    const all = error.errors as NodeJS.ErrnoException[];
    const telling = all.find(({ code }) => code === 'ETIMEDOUT') ?? all.find(({ code }) => code === 'ECONNREFUSED');
    return reworded(all.map(({ message }) => message).join('; '), telling?.code);
  }
  if (error.code === 'ERR_TLS_CERT_ALTNAME_INVALID') {
    const { host, cert } = error as { host?: string; cert?: { subjectaltname?: string } };
    const names = clipped(cert?.subjectaltname ?? 'no name');
    return reworded(`its certificate is for ${names}, not for ${host}: add that host to its subjectAltName`);
  }
  if (/alert.handshake.failure/i.test(error.message))
    return reworded("it refuses the TLS handshake: if it uses tls: 'secret', set that here too", noCertificate);
  if (/wrong.version.number|packet.length.too.long/i.test(error.message))
    return reworded('it does not use TLS: enable TLS there, or write ws: in its address and dial without TLS');
  return error.message === '' ? reworded(error.code ?? error.name) : error;
}

/** Classifies an error of the socket or of the WebSocket handshake. */
export function faultOfError(error: Error, peer: TransportPeer): LinkFault {
  const { code = '' } = error as NodeJS.ErrnoException;
  const url = new URL(peer.address);
  if (code === 'ECONNREFUSED') return { reason: 'refused', detail: 'nothing listens there (ECONNREFUSED)' };
  if (error instanceof StreamError) return { reason: 'no-answer', detail: clipped(error.message) };
  if (lookupCodes.has(code))
    return { reason: 'unresolved', detail: `the host name ${quoted(url.hostname)} cannot be resolved (${code})` };
  if (routeCodes.has(code)) return { reason: 'no-answer', detail: `there is no route to that host (${code})` };
  // Bun's BoringSSL names this alert after TLS 1.
  if (/^ERR_SSL_TLSV13?_ALERT_CERTIFICATE_REQUIRED$/.test(code))
    return { reason: 'not-admitted', detail: 'it requires a client certificate, and none was presented' };
  if (code === noCertificate) return { reason: 'tls', detail: error.message };
  // OpenSSL's own codes, and those of Node's checks of a certificate (https://nodejs.org/api/tls.html).
  if (url.protocol === 'wss:' && !/^(ECONNRESET|EPIPE|HPE_.*)$/.test(code) && code !== '')
    return { reason: 'tls', detail: `the TLS handshake failed (${code})` };
  if (url.protocol === 'wss:' && code === 'ECONNRESET')
    return { reason: 'tls', detail: 'the connection was closed during the TLS handshake' };
  const why = error.message === '' ? code : clipped(error.message);
  return { reason: 'foreign', detail: `the server there does not respond like a peer (${why})` };
}

export function faultOfStatus(status: number, peer: TransportPeer): LinkFault {
  const { pathname } = new URL(peer.address);
  const detail = `the HTTP server there answers ${status} to a WebSocket upgrade on the path ${clipped(pathname)}`;
  return { reason: 'http', status, detail: status === 404 ? detail + sharedPortHint : detail };
}

/**
 * Classifies a dial timeout. How far the dial got distinguishes a firewall from a server with another protocol.
 *
 * @param namePending the DNS lookup has not finished
 */
export function faultOfSilence({ connecting }: Socket, namePending: boolean, timeoutMs: number): LinkFault {
  if (namePending)
    return { reason: 'unresolved', detail: `the DNS lookup of that host did not finish within ${timeoutMs} ms` };
  if (connecting) return { reason: 'no-answer', detail: `no answer within ${timeoutMs} ms` };
  const detail = `a server there accepts the connection but does not respond like a peer within ${timeoutMs} ms`;
  return { reason: 'foreign', detail, silentMs: timeoutMs };
}

/** Classifies the close code that the listener sent instead of a welcome. */
export function faultOfClose(code: number, said: string, peer: TransportPeer, clusterId: string): LinkFault {
  switch (code) {
    case closeCodes.otherVersion:
      return { reason: 'other-version', detail: 'it speaks another version of the protocol' };
    case closeCodes.otherCluster:
      return { reason: 'other-cluster', detail: `it belongs to another cluster than ${quoted(clusterId)}` };
    case closeCodes.stranger:
      return { reason: 'other-list', detail: 'it does not list this peer, or lists the peers in another order' };
    case closeCodes.misdirected:
      return {
        reason: 'misdirected',
        detail: `the peer at that address is not ${quoted(peer.name)}, or lists other peers${sharedPortHint}`,
      };
    case closeCodes.notAdmitted:
      return { reason: 'not-admitted', detail: `it does not admit this peer (${clipped(said)})` };
    default:
      return { reason: 'dropped', detail: `it closes the connection at once (${clipped(`${code} ${said}`.trim())})` };
  }
}

/** Makes remote text safe to log: short, and on one line. */
function clipped(text: string): string {
  return text.replace(/\p{Cc}+/gu, ' ').slice(0, 200);
}

/** Quotes a remote name for a log or an error. Anything but a plain name is escaped and truncated. */
export function quoted(name: string): string {
  if (/^[\w.:-]{1,128}$/.test(name)) return `'${name}'`;
  const shown = JSON.stringify(name.slice(0, 100));
  return name.length > 100 ? `${shown}…` : shown;
}
