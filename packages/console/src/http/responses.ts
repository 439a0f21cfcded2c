import { createHash } from 'node:crypto';
import type { OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { finished } from 'node:stream';
import { gzipSync } from 'node:zlib';
import { clearInterval, discardBody, monotonicNow, setInterval } from '@coterie/system';
import { limits } from '../limits.js';
import { assets } from './assets.js';
import { HttpError } from './http-error.js';

const contentSecurityPolicy = [
  "default-src 'none'",
  ...["script-src 'self'", "style-src 'self'", "img-src 'self'", "connect-src 'self'"],
  ...["base-uri 'none'", "form-action 'none'", "frame-ancestors 'none'"],
  // With this, the browser refuses to parse any string as HTML.
  "require-trusted-types-for 'script'",
].join('; ');

/** The headers of every response. */
export const securityHeaders = {
  'content-security-policy': contentSecurityPolicy,
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'same-origin',
  'cache-control': 'no-store',
} as const;

/** The files that the page consists of, with their media types. */
export const assetTypes: ReadonlyMap<string, string> = new Map([
  ['index.html', 'text/html; charset=utf-8'],
  ['console.js', 'text/javascript; charset=utf-8'],
  ['console-formats.js', 'text/javascript; charset=utf-8'],
  ['console.css', 'text/css; charset=utf-8'],
  ['console.svg', 'image/svg+xml'],
]);

export function send(
  response: ServerResponse,
  status: number,
  headers: OutgoingHttpHeaders,
  body: string | Buffer,
): void {
  const length = status === 304 ? {} : { 'content-length': Buffer.byteLength(body) };
  discardBody(response, () => {
    // A timeout middleware may have answered meanwhile.
    if (!response.headersSent) response.writeHead(status, { ...securityHeaders, ...length, ...headers }).end(body);
  });
}

/** Calls `done` when a response has left the process. A reader that takes too long is disconnected. */
export function afterSending(response: ServerResponse, done: () => void): void {
  const deadlineMs = monotonicNow() + limits.transferMs;
  const end = (): void => {
    clearInterval(timer);
    done();
  };
  // A pipelined response that waits for an earlier one has no event for the loss of its connection.
  const timer = setInterval(() => {
    if (monotonicNow() > deadlineMs) response.destroy();
    if (monotonicNow() > deadlineMs || response.req.socket.destroyed) end();
  }, 100).unref();
  finished(response, end);
}

export function sendJson(response: ServerResponse, status: number, body: unknown, headers = {}): void {
  send(response, status, { 'content-type': 'application/json; charset=utf-8', ...headers }, JSON.stringify(body));
}

const compressed = new Map<string, { readonly gzip: Buffer; readonly etag: string }>();

/** Browsers revalidate each file, so an upgraded member never serves an old page. */
export function sendAsset(response: ServerResponse, name: string): void {
  const text = assets[name];
  if (text === undefined) throw new HttpError(503, 'the page is not part of the sources: run npm run build');
  const { gzip, etag } = compressed.get(name) ?? {
    gzip: gzipSync(text),
    etag: `W/"${createHash('sha256').update(text).digest('base64url')}"`,
  };
  compressed.set(name, { gzip, etag });
  const asked = response.req.headers;
  const headers = { 'content-type': assetTypes.get(name), 'cache-control': 'no-cache', vary: 'accept-encoding', etag };
  if (asked['if-none-match'] === etag) send(response, 304, headers, '');
  else if (/\bgzip\b(?!\s*;\s*q=0(?![.\d]*[1-9]))/.test(String(asked['accept-encoding'])))
    send(response, 200, { ...headers, 'content-encoding': 'gzip' }, gzip);
  else send(response, 200, headers, text);
}
