import type { IncomingMessage, ServerResponse } from 'node:http';
import { CoterieError, invalid } from '@coterie/errors';
import { guardedLogger, systemClock, type Closable, type Logger } from '@coterie/kv';
import { discardBody, limitPipelining } from '@coterie/system';
import { checkFlag, checkFunction, checkObject, optionsOf } from '../../kernel/arguments.js';
import { checkInteger } from '../../kernel/numbers.js';
import { report } from '../../kernel/report.js';
import type { RecipeClock } from '../../kernel/system-clock.js';
import { loggers, type ConfigCentre } from '../create-config.js';
import { longPoll, streamEvents } from './delivery.js';
import { Exchange } from './exchange.js';
import { parseQuery, type ConfigQuery } from './query.js';
import { ViewPool } from './view-pool.js';

/** Decides on a request for a namespace. Only `true` allows it. */
export type ConfigRequestHook = (request: IncomingMessage, namespace: string) => boolean | PromiseLike<boolean>;

/** Options of `createConfigHandler()`. */
export interface ConfigHandlerOptions {
  /** The path before the namespace. In Express, it is relative to the mount path. Default `'/v1/config'`. */
  prefix?: string | undefined;
  /** Called once for each request, before the store is read. A refusal is a 401. Default: every request is allowed. */
  authenticate?: ConfigRequestHook | undefined;
  /** Whether responses contain decrypted secrets. Requires `authenticate`. Default false. */
  allowSecrets?: boolean | ConfigRequestHook | undefined;
  /** The most open requests, including long polls and streams. Further requests get a 503. Default 10,000. */
  waitersMax?: number | undefined;
  /** The longest wait of a long poll, in ms. A longer `wait` is shortened. Default 120,000. */
  waitMsMax?: number | undefined;
  /** The most namespaces that are followed at once. The least recently used idle one is dropped. Default 1,000. */
  namespacesMax?: number | undefined;
  /** Receives the errors of hooks and of the store. */
  logger?: Logger | false | undefined;
  clock?: RecipeClock | undefined;
}

/** A request listener for `node:http`, and a middleware for Express. `close()` ends all long polls and streams. */
export interface ConfigHandler extends Closable {
  /** A request outside the prefix goes to `next`, or gets a 404 without it. Never throws. */
  (request: IncomingMessage, response: ServerResponse, next?: () => void): void;
}

/**
 * Serves configuration read-only over HTTP: `GET PREFIX/NAMESPACE?version=V&wait=30s` is a long poll, and
 * `GET PREFIX/NAMESPACE/stream` sends server-sent events. `instanceId` and `label.NAME` in the query select a gray.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function createConfigHandler(config: ConfigCentre, opts?: ConfigHandlerOptions): ConfigHandler {
  checkObject(config, 'config', ['namespace']);
  const { prefix, authenticate, allowSecrets, waitersMax, waitMsMax, namespacesMax, logger, clock } = settingsOf(
    config,
    opts,
  );
  const views = new ViewPool(config, namespacesMax);
  const exchanges = new Set<Exchange>();
  let closed = false;

  async function serve(request: IncomingMessage, exchange: Exchange, query: ConfigQuery): Promise<void> {
    if (!(await allows(authenticate ?? true, request, query))) {
      exchange.fail(401, 'ERR_UNAUTHENTICATED', 'the request is not allowed to read this namespace');
      return;
    }
    const withSecrets = await allows(allowSecrets, request, query);
    const view = exchange.open ? await views.acquire(query.namespace, exchange) : undefined;
    if (view === undefined || !exchange.open) return;
    const delivery = { exchange, view, query, withSecrets };
    if (query.stream && !view.closed) streamEvents(delivery);
    else longPoll(delivery, Math.min(query.waitMs, waitMsMax));
  }

  function handle(request: IncomingMessage, response: ServerResponse, next?: () => void): void {
    if (request.url?.startsWith(prefix) !== true && typeof next === 'function') next();
    else if (limitPipelining(request, response)) discardBody(response, () => answer(request, response));
  }

  function answer(request: IncomingMessage, response: ServerResponse): void {
    const { url = '', method } = request;
    const exchange = new Exchange(request, response, clock);
    if (!url.startsWith(prefix)) {
      exchange.fail(404, undefined, `the path must start with ${prefix}`);
      return;
    }
    if (method !== 'GET') {
      exchange.fail(405, 'ERR_INVALID_ARGUMENT', 'only GET is allowed', { allow: 'GET' });
      return;
    }
    if (closed) {
      refuseAsClosed(exchange);
      return;
    }
    if (exchanges.size >= waitersMax) {
      exchange.fail(503, 'ERR_OVERLOADED', `waitersMax (${waitersMax}) is reached`);
      return;
    }
    let query: ConfigQuery;
    try {
      query = parseQuery(url.slice(prefix.length), request.headers['if-none-match']);
    } catch (error) {
      exchange.fail(400, (error as CoterieError).code, (error as CoterieError).message);
      return;
    }
    exchanges.add(exchange);
    exchange.defer(() => exchanges.delete(exchange));
    serve(request, exchange, query).catch((error: unknown) => {
      if (closed) return;
      report(logger, 'a configuration request failed', error);
      // The message stays in the log: it can name members and addresses.
      if (!(error instanceof CoterieError)) exchange.fail(500, undefined, 'the request failed');
      else if (error.code === 'ERR_OVERLOADED' && error.reason === 'namespaces-max')
        exchange.fail(503, error.code, error.message);
      else exchange.fail(error.code === 'ERR_PERMISSION' ? 403 : 503, error.code, 'the namespace cannot be read');
    });
  }

  async function close(): Promise<void> {
    closed = true;
    for (const exchange of [...exchanges]) {
      // A reader that has stopped would keep the application's server from closing.
      if (exchange.response.writableNeedDrain) exchange.disconnect();
      else refuseAsClosed(exchange);
    }
    await views.close();
  }

  return Object.assign(handle, { close, [Symbol.asyncDispose]: close });
}

async function allows(
  hook: boolean | ConfigRequestHook,
  request: IncomingMessage,
  query: ConfigQuery,
): Promise<boolean> {
  // A hook in plain JavaScript can return anything, such as an error message.
  const answer: unknown = typeof hook === 'function' ? await hook(request, query.namespace) : hook;
  return answer === true;
}

function refuseAsClosed(exchange: Exchange): void {
  exchange.fail(503, 'ERR_CLOSED', 'the configuration handler is closed');
}

function settingsOf(config: ConfigCentre, opts: ConfigHandlerOptions | undefined) {
  const limits = ['waitersMax', 'waitMsMax', 'namespacesMax'] as const;
  const given = optionsOf(opts, ['prefix', 'authenticate', 'allowSecrets', 'logger', 'clock', ...limits]);
  const { prefix = '/v1/config', authenticate, allowSecrets = false, clock = systemClock } = given;
  const { waitersMax = 10_000, waitMsMax = 120_000, namespacesMax = 1_000 } = given;
  if (typeof prefix !== 'string' || !/^(?:\/[^?#\s]*)?$/.test(prefix))
    throw invalid('prefix', "must be a path that starts with '/'");
  if (authenticate !== undefined) checkFunction(authenticate, 'authenticate');
  if (typeof allowSecrets !== 'function') checkFlag(allowSecrets, 'allowSecrets');
  if (allowSecrets !== false && authenticate === undefined) throw invalid('allowSecrets', 'requires authenticate');
  for (const name of limits) if (given[name] !== undefined) checkInteger(name, given[name], 1);
  checkObject(clock, 'clock', ['now', 'setInterval', 'clearInterval']);
  const path = prefix.endsWith('/') ? prefix : `${prefix}/`;
  const logger = guardedLogger(given.logger === false ? undefined : (given.logger ?? loggers.get(config)));
  return { prefix: path, authenticate, allowSecrets, waitersMax, waitMsMax, namespacesMax, logger, clock };
}
