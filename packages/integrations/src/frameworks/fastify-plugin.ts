import { memberMetrics } from '@coterie/client';
import { CoterieError, invalid } from '@coterie/errors';
import type { Kv } from '@coterie/kv';
import { OpenResponses, SocketTracker, toPrometheusText, type Peer, type PeerMetrics } from '@coterie/peer';
import { clearInterval, monotonicNow, pause, setInterval } from '@coterie/system';
import type { FastifyInstance, FastifyPluginAsync } from 'fastify';
import type { Server } from 'node:http';
import { openKv, whyUnavailable, type KvSource, type OpenedKv } from './kv-source.js';

declare module 'fastify' {
  interface FastifyInstance {
    /** The store of the plugin `coterie/fastify`. */
    coterie: Kv;
  }
}

/** Options of {@link fastifyCoterie}. */
export interface FastifyCoterieOptions extends KvSource {
  /** Adds `/livez`, `/readyz` and `/metrics`, at the root or below this path, such as `'/ops'`. Default: false. */
  routes?: boolean | string | undefined;
  /** How long `app.close()` waits for requests before it ends their connections, in ms. Default 10,000. */
  drainTimeoutMs?: number | undefined;
  /**
   * How long `app.close()` keeps sending each response that has ended, in ms. Default 1,000. Even with `Infinity`, such
   * downloads are cut off after 70 % of `drainTimeoutMs`. The option of `closeOnSignals` applies too, so raise both.
   */
  downloadMs?: number | undefined;
}

/** Those of the plugin, and those that Fastify takes for any plugin. */
const ownOptions = {
  routes: true,
  drainTimeoutMs: true,
  downloadMs: true,
  prefix: true,
  logLevel: true,
  logSerializers: true,
} as const;
const pollMs = 50;
/** After the last request, WebSockets have this long to finish their closing handshake. */
const graceMs = 500;
/** By default, `closeOnSignals` has the same timeout. A stalled download must leave time to close the store. */
const downloadShare = 0.7;

async function plugin(app: FastifyInstance, options: FastifyCoterieOptions): Promise<void> {
  const { routes = false, drainTimeoutMs = 10_000, downloadMs = 1_000 } = options;
  if (typeof routes !== 'boolean' && !(typeof routes === 'string' && /^(\/[\w.~-]*)+$/.test(routes)))
    throw invalid('routes', "must be a boolean, or a path such as '/ops'");
  for (const [name, ms] of Object.entries({ drainTimeoutMs, downloadMs }))
    if (typeof ms !== 'number' || !(ms >= 0)) throw invalid(name, 'must be a non-negative number of ms, or Infinity');
  if (app.hasDecorator('coterie')) throw invalid('options', 'cannot be used: the plugin is already registered');
  // Fastify's default logger discards everything, and has no level.
  const opening = openKv(options, app.log.level ? app.log.child({ module: 'coterie' }) : undefined, ownOptions);
  const drained = drainOnClose(app, drainTimeoutMs, downloadMs);
  // Fastify runs these hooks in reverse order, so later plugins can still use the store in theirs.
  app.addHook('onClose', async () => {
    await drained();
    await (await opening.catch(() => undefined))?.close();
  });
  const opened = await opening;
  app.decorate('coterie', opened.kv);
  // Fastify ignores `prefix` for a plugin whose decorators are visible outside.
  const { prefix = '' } = options as { prefix?: string };
  if (routes !== false) addRoutes(app, `${prefix}/${routes === true ? '' : routes}/`.replace(/\/+/g, '/'), opened);
}

/**
 * Fastify reaches `onClose` only when all connections of its main server have ended, including WebSockets and streams.
 * It does not wait for its second server, which `localhost` gets with IPv4 and IPv6.
 *
 * @returns a function that waits for the remaining requests
 */
function drainOnClose(app: FastifyInstance, timeoutMs: number, downloadMs: number): () => Promise<void> {
  const tracker = new SocketTracker(app.server);
  const responses = new OpenResponses();
  const otherServers = new Set<Partial<Server>>();
  // `closeOnSignals` may have shorter limits, and sees only the main server.
  tracker.onCutDownloads(() => responses.destroySending());
  tracker.onLimitDownloads((limitMs) => responses.destroySending(limitMs));
  const endOtherIdle = (): void => {
    if (app.server.listening) return;
    for (const server of otherServers) server.closeIdleConnections?.();
  };
  app.addHook('onRequest', (request, reply, done) => {
    responses.add(request.raw.socket, reply.raw);
    // Fastify does not expose its second server, which it has only while it listens.
    const { server } = request.raw.socket as { server?: Server };
    if (server && server !== app.server && app.server.listening) otherServers.add(server);
    done();
  });
  let timer: NodeJS.Timeout | undefined;
  let hadRequests = false;
  app.addHook('preClose', async () => {
    hadRequests = !responses.isEmpty;
    tracker.spareSending();
    for (const server of otherServers) responses.spareSending(server);
    let startedMs = monotonicNow();
    let busyAtMs = startedMs;
    timer = setInterval(() => {
      const nowMs = monotonicNow();
      // Later `preClose` hooks are still running.
      if (app.server.listening) startedMs = nowMs;
      tracker.endIdle();
      endOtherIdle();
      if (!tracker.quiet) busyAtMs = nowMs;
      if (nowMs - startedMs >= timeoutMs * downloadShare) tracker.cutDownloads();
      else tracker.limitDownloads(downloadMs);
      const late = !app.server.listening && nowMs - startedMs >= timeoutMs;
      if (late || nowMs - busyAtMs >= graceMs) tracker.destroySockets();
      if (late) responses.destroy();
    }, pollMs).unref();
  });
  return async () => {
    while (timer !== undefined && !responses.isEmpty) await pause(pollMs);
    clearInterval(timer);
    endOtherIdle();
    tracker.stop();
    // The `onResponse` hooks of the last request have only just started, and Fastify does not wait for them.
    if (hadRequests) await pause(pollMs);
  };
}

function addRoutes(app: FastifyInstance, prefix: string, { kv }: OpenedKv): void {
  let closed = false;
  kv.onClose(() => (closed = true));
  const probe = (reason: string | undefined): [number, string] => (reason ? [503, `${reason}\n`] : [200, 'ok\n']);
  const routes: Record<string, () => Promise<[number, string]>> = {
    livez: async () => probe(closed ? 'closed' : undefined),
    readyz: async () => probe(await whyUnavailable(kv)),
    metrics: async () => {
      const peer = kv as Partial<Peer>;
      const metrics = (await (peer.metrics?.() ?? memberMetrics(kv))) as PeerMetrics | undefined;
      return metrics === undefined ? [404, 'this store has no metrics\n'] : [200, toPrometheusText(metrics)];
    },
  };
  for (const [name, route] of Object.entries(routes)) {
    // Concurrent requests share one result, so that their number does not add work for the cluster.
    let pending: Promise<[number, string]> | undefined;
    const type = `text/plain; ${name === 'metrics' ? 'version=0.0.4; ' : ''}charset=utf-8`;
    // A probe that a rate limit refuses, or that fails with the limit's store, would restart a healthy process.
    app.get(prefix + name, { logLevel: 'warn', config: { rateLimit: false } }, async (_request, reply) => {
      const [status, body] = await (pending ??= route()
        .catch((error: unknown) => probe(error instanceof CoterieError ? error.code : 'internal error'))
        .finally(() => (pending = undefined)));
      return reply.code(status).type(type).header('cache-control', 'no-store').send(body);
    });
  }
}

/**
 * A Fastify plugin that adds `app.coterie`, and closes it after the last request. See
 * `docs/integrations/frameworks.md`.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT; the errors of `openSharedPeer` and `connect`
 */
export const fastifyCoterie: FastifyPluginAsync<FastifyCoterieOptions> = Object.assign(plugin, {
  // What `fastify-plugin` sets. The first makes the decorator visible outside the plugin.
  [Symbol.for('skip-override')]: true,
  [Symbol.for('fastify.display-name')]: 'coterie',
  [Symbol.for('plugin-meta')]: { name: 'coterie' },
});
