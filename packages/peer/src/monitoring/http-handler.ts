import type { IncomingMessage, ServerResponse } from 'node:http';
import { CoterieError, invalid } from '@coterie/errors';
import { discardBody, limitPipelining } from '@coterie/system';
import type { MonitoredPeer } from '../api/peer.js';
import { toPrometheusText } from './prometheus-text.js';
import { optionsOf, peersOf } from './sources.js';
import { processMetricsText } from './system-process.js';

/** Options of {@link createHttpHandler}. */
export interface HttpHandlerOptions {
  /** A path before the three routes, such as `/ops`. Not needed under an Express mount path. Default: none. */
  prefix?: string | undefined;
  /** Adds Prometheus's standard `process_*` metrics to `/metrics`. Default: false. */
  processMetrics?: boolean | undefined;
}

/**
 * A request listener for `node:http`, a middleware for Express, and an `onRequest` hook or route handler for Fastify.
 * Requests for other paths go to `next`. Without `next`, they get a 404 response.
 */
export type HttpHandler = (
  request: IncomingMessage | { readonly raw: IncomingMessage },
  response: ServerResponse | { readonly raw: ServerResponse; hijack(): unknown },
  next?: () => void,
) => void;

/** How long `/readyz` waits for a quorum to confirm the leader, in ms. Kubernetes waits 1 s for a probe by default. */
const confirmMs = 800;

const plainText = 'text/plain; charset=utf-8';

interface Reply {
  readonly status: number;
  readonly body: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/**
 * Creates an HTTP handler for monitoring one or several peers. It has no authentication and needs no closing.
 *
 * - `/metrics`: the Prometheus text format.
 * - `/livez`: 503 once a peer has failed, was removed or is closed. A restart cannot restore a quorum, so it stays 200
 *   without one.
 * - `/readyz`: 200 only while a quorum confirms the leader and the peer has caught up and finished joining.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function createHttpHandler(
  peer: MonitoredPeer | readonly MonitoredPeer[],
  opts?: HttpHandlerOptions,
): HttpHandler {
  const peers = peersOf(peer);
  const { prefix, processMetrics } = settingsOf(opts);
  const routes = new Map<string, () => Promise<Reply>>([
    [`${prefix}/metrics`, shared(() => scrape(peers, processMetrics))],
    [`${prefix}/livez`, () => probe(peers, whyNotLive)],
    [`${prefix}/readyz`, shared(() => probe(peers, whyNotReady))],
  ]);
  return (request, response, next) => {
    const { url = '', method } = 'raw' in request && 'hijack' in response ? request.raw : (request as IncomingMessage);
    const route = routes.get(url.split('?', 1)[0]!.replace(/\/$/, ''));
    if (route === undefined && typeof next === 'function') {
      next();
      return;
    }
    if ('hijack' in response) response.hijack();
    const raw = 'hijack' in response ? response.raw : response;
    if (!limitPipelining(raw.req, raw)) return;
    discardBody(raw, () => {
      if (route === undefined) send(raw, { status: 404, body: `not found; try ${[...routes.keys()].join(', ')}\n` });
      else if (method !== 'GET' && method !== 'HEAD' && method !== 'OPTIONS')
        send(raw, {
          status: 405,
          body: 'only GET, HEAD and OPTIONS are allowed\n',
          headers: { allow: 'GET, HEAD, OPTIONS' },
        });
      else
        route().then(
          (reply) => send(raw, reply),
          (error: unknown) => send(raw, { status: 500, body: `${codeOf(error)}\n` }),
        );
    });
  };
}

function settingsOf(opts: HttpHandlerOptions | undefined): { prefix: string; processMetrics: boolean } {
  const { prefix = '', processMetrics = false } = optionsOf(opts, { prefix: true, processMetrics: true });
  if (typeof processMetrics !== 'boolean') throw invalid('processMetrics', 'must be a boolean');
  if (typeof prefix !== 'string' || !/^(\/[^?#\s]*)?$/.test(prefix))
    throw invalid('prefix', "must be a path such as '/ops'");
  return { prefix: prefix.replace(/\/$/, ''), processMetrics };
}

/** Concurrent requests share one result, so that their number does not add work for the peer. */
function shared(route: () => Promise<Reply>): () => Promise<Reply> {
  let pending: Promise<Reply> | undefined;
  return () => (pending ??= route().finally(() => (pending = undefined)));
}

async function scrape(peers: readonly MonitoredPeer[], processMetrics: boolean): Promise<Reply> {
  const ofPeers = toPrometheusText(await Promise.all(peers.map((peer) => peer.metrics())));
  const body = processMetrics ? ofPeers + (await processMetricsText()) : ofPeers;
  return { status: 200, body, headers: { 'content-type': 'text/plain; version=0.0.4; charset=utf-8' } };
}

async function probe(
  peers: readonly MonitoredPeer[],
  whyNot: (peer: MonitoredPeer) => Promise<string | undefined>,
): Promise<Reply> {
  const reasons = await Promise.all(peers.map(whyNot));
  const body = reasons.map((reason, at) => (reason === undefined ? '' : `${peers[at]!.name}: ${reason}\n`)).join('');
  return body === '' ? { status: 200, body: 'ok\n' } : { status: 503, body };
}

/** A shared peer's `status()` waits for a host, and may be another member's. */
function statusOf(peer: MonitoredPeer): ReturnType<MonitoredPeer['status']> {
  const probed = Reflect.get(peer, Symbol.for('coterie.probed-status')) as MonitoredPeer['status'] | undefined;
  return probed?.() ?? peer.status();
}

async function whyNotLive(peer: MonitoredPeer): Promise<string | undefined> {
  const { state } = await statusOf(peer);
  return state === 'failed' || state === 'removed' || state === 'closed' ? state : undefined;
}

async function whyNotReady(peer: MonitoredPeer): Promise<string | undefined> {
  const { state, catchingUp, members, doubt } = await statusOf(peer);
  if (state !== 'ready') return state;
  if (doubt?.fields['reason'] === 'second-cluster') return 'refusing writes, because a second cluster exists';
  if (catchingUp !== undefined) return `catching up, ${catchingUp.entries} entries behind`;
  const own = members.filter(({ name }) => name === peer.name);
  const joining = own.length > 1 || own[0]?.joining === true;
  // The status alone is not enough: a partitioned leader keeps its role until the election timeout.
  return peer.ready({ timeoutMs: confirmMs }).then(
    () => undefined,
    (error: unknown) => (joining ? 'joining' : `not confirmed by a quorum (${codeOf(error)})`),
  );
}

/** Error messages contain addresses and paths, which an unauthenticated caller must not see. */
function codeOf(error: unknown): string {
  return error instanceof CoterieError ? error.code : 'internal error';
}

function send(response: ServerResponse, { status, body, headers }: Reply): void {
  // A timeout middleware may have answered meanwhile.
  if (response.headersSent) return;
  const common = { 'content-type': plainText, 'cache-control': 'no-store', 'x-content-type-options': 'nosniff' };
  response.writeHead(status, { ...common, 'content-length': Buffer.byteLength(body), ...headers });
  response.end(response.req.method === 'HEAD' ? undefined : body);
}
