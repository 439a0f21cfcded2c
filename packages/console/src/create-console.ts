import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Logger } from '@coterie/kv';
import type { Peer } from '@coterie/peer';
import { gatewayHostOf } from '@coterie/peer/gateway';
import { checkHost } from './access/request-guards.js';
import { Api, type Exchange } from './api/api.js';
import { HttpError, httpErrorOf } from './http/http-error.js';
import { assetTypes, send, sendAsset, sendJson } from './http/responses.js';
import { settingsOf, type ConsoleOptions } from './options.js';

/**
 * A request listener for `node:http`, a middleware for Express, and a route handler for Fastify. Requests that are not
 * the console's go to `next`. Without `next`, they get a 404 response.
 */
export type ConsoleHandler = (
  request: IncomingMessage | { readonly raw: IncomingMessage },
  response: ServerResponse | { readonly raw: ServerResponse; hijack(): unknown },
  next?: () => void,
) => void;

/** What a path asks for. `slash` is the page without its trailing slash, where its relative URLs would not work. */
interface Target {
  readonly kind: 'api' | 'asset' | 'slash';
  readonly name: string;
}

/**
 * Creates the handler of the web console. Users sign in with one of the peer's `clients` accounts or with the cluster
 * secret, unless `authenticate` or `open` is set. The handler needs no closing. See `docs/operations/console.md`.
 *
 * @param peer what `openPeer()` resolved with
 * @throws CoterieError ERR_INVALID_ARGUMENT, also if no user could sign in
 */
export function createConsole<R = IncomingMessage>(peer: Peer, options?: ConsoleOptions<R>): ConsoleHandler {
  const { logger } = gatewayHostOf(peer);
  const settings = settingsOf(options);
  const api = new Api(peer, settings);

  async function serve(target: Target | undefined, exchange: Exchange): Promise<void> {
    const { request, response } = exchange;
    if (target === undefined) throw new HttpError(404, 'not found');
    checkHost(request, settings);
    if (target.kind === 'api') return api.serve(target.name, exchange);
    if (request.method !== 'GET' && request.method !== 'HEAD')
      throw new HttpError(405, 'only GET and HEAD are allowed', { allow: 'GET, HEAD' });
    // A relative location stays correct behind a proxy that rewrites paths.
    if (target.kind === 'slash') send(response, 307, { location: `./${target.name}/` }, '');
    else sendAsset(response, target.name);
  }

  return (original, reply, next) => {
    const request = 'raw' in original && 'hijack' in reply ? original.raw : (original as IncomingMessage);
    const shared = typeof next === 'function';
    const { url = '', originalUrl = url }: IncomingMessage & { originalUrl?: string } = request;
    const { prefix } = settings;
    const target =
      targetOf(url, originalUrl, prefix ?? (shared ? '' : undefined)) ??
      // The prefix may include the mount path that Express has stripped.
      (prefix === undefined ? undefined : targetOf(originalUrl, originalUrl, prefix));
    if (target === undefined && shared) {
      next();
      return;
    }
    if ('hijack' in reply) reply.hijack();
    const response = 'hijack' in reply ? reply.raw : reply;
    // An open page polls, so its connection would otherwise keep `server.close()` waiting.
    if (peer.status().state === 'closed') response.shouldKeepAlive = false;
    serve(target, { request, response, original: original as Exchange['original'] })
      .catch((error: unknown) => fail(response, error, target?.kind === 'api', logger))
      .catch(() => response.destroy());
  };
}

/** @param prefix undefined accepts every prefix */
function targetOf(url: string, originalUrl: string, prefix: string | undefined): Target | undefined {
  const pathOf = (text: string): string => text.split('?', 1)[0]!;
  const path = pathOf(url);
  const last = path.slice(path.lastIndexOf('/') + 1);
  const endsWith = (rest: string): boolean => (prefix === undefined ? path.endsWith(rest) : path === prefix + rest);
  if (/^[a-z-]+$/.test(last) && endsWith(`/console-api/${last}`)) return { kind: 'api', name: last };
  if (assetTypes.has(last) && endsWith(`/${last}`)) return { kind: 'asset', name: last };
  if (!endsWith('/') && (prefix === undefined ? last.includes('.') : path !== prefix)) return undefined;
  // Express strips its mount path, and passes `/` with or without the slash.
  const name = pathOf(originalUrl).split('/').at(-1)!;
  return name === '' ? { kind: 'asset', name: 'index.html' } : { kind: 'slash', name };
}

function fail(response: ServerResponse, error: unknown, json: boolean, logger: Logger): void {
  const expected = httpErrorOf(error);
  // After the headers, a client that is still connected sees only that its download breaks off.
  const isInterrupted = response.headersSent && !response.destroyed;
  if (expected === undefined || isInterrupted) logger.error({ error: String(error) }, 'a console request failed');
  const { status, message, headers } = expected ?? new HttpError(500, "the request failed: see the member's log");
  // An interrupted download must not look complete.
  if (response.headersSent) response.destroy();
  else if (json) sendJson(response, status, { message }, headers);
  else send(response, status, { ...headers, 'content-type': 'text/plain; charset=utf-8' }, `${message}\n`);
}
