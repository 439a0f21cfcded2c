import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { isLoopback } from '@coterie/transport-ws/parts';
import { parseUrl } from '@coterie/system';
import { HttpError } from '../http/http-error.js';
import { hostnameOf, type Settings } from '../options.js';

const isEncrypted = ({ socket }: IncomingMessage): boolean => 'encrypted' in socket;

/** HTTP/2 has no `Host` header. */
export const hostOf = ({ headers }: IncomingMessage): string => String(headers.host ?? headers[':authority'] ?? '');

/** The URL of the page that sent a request, if the browser reveals it. */
function pageOf({ headers }: IncomingMessage): URL | undefined {
  return parseUrl(headers.origin ?? headers.referer ?? '');
}

/**
 * Prevents DNS rebinding, where a foreign site points its own name at this server. With TLS, the browser has already
 * checked the name against the certificate.
 *
 * @throws HttpError
 */
export function checkHost(request: IncomingMessage, { hosts }: Settings): void {
  const name = hostnameOf(hostOf(request)) ?? '';
  if (isEncrypted(request) || hosts.has(name) || isLoopback(name) || isIP(name.replace(/^\[|\]$/g, '')) !== 0) return;
  const remedy = "add it to the option 'hosts' (--console-hosts for coterie serve)";
  throw new HttpError(403, `the console does not accept the host name '${name}': ${remedy}`);
}

/**
 * Refuses requests from other sites' pages. Browsers send `Sec-Fetch-Site` only to TLS and loopback origins.
 *
 * @param link the request is a download, which cannot have a custom header
 * @throws HttpError
 */
export function checkSameOrigin(request: IncomingMessage, { hosts }: Settings, link: boolean): void {
  const site = request.headers['sec-fetch-site'];
  const page = pageOf(request);
  const ownPage = page !== undefined && (page.host === hostOf(request).toLowerCase() || hosts.has(page.hostname));
  const sameOrigin = site === undefined ? ownPage || (!link && page === undefined) : site === 'same-origin';
  // Another origin can send a custom header only after a CORS preflight, which the console never grants.
  if (sameOrigin && (link || request.headers['x-coterie-console'] !== undefined)) return;
  throw new HttpError(403, "only the console's own page may send this request; behind a proxy, check 'hosts'");
}

/** Whether the browser uses TLS, with this server or with a proxy. */
export const browserUsesTls = (request: IncomingMessage): boolean =>
  isEncrypted(request) || pageOf(request)?.protocol === 'https:';

/** Whether a secret would stay off the network, or cross it encrypted. */
export function isConfidential(request: IncomingMessage, { insecure }: Settings): boolean {
  if (insecure || isEncrypted(request)) return true;
  // A Unix socket has no address. A local proxy may serve a remote browser.
  const local = isLoopback(request.socket.remoteAddress ?? 'localhost');
  const name = pageOf(request)?.hostname ?? hostnameOf(hostOf(request)) ?? '';
  return local && (isLoopback(name) || browserUsesTls(request));
}
