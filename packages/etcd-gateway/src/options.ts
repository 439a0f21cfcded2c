import type { IncomingMessage, ServerResponse } from 'node:http';
import { getHeapStatistics } from 'node:v8';
import { invalid } from '@coterie/errors';
import { checkOptionNames, isPlainObject, shown } from '@coterie/kv';
import { parseUrl } from '@coterie/system';

/** The gateway's certificate, and the authorities of client certificates. Give each as PEM text or as a file. */
export interface EtcdTlsOptions {
  readonly cert?: string | Buffer | undefined;
  readonly key?: string | Buffer | undefined;
  /** The CAs that issue client certificates. Without them, clients are not asked for a certificate. */
  readonly ca?: string | Buffer | undefined;
  /** Used instead of `cert`. Files are reloaded every 10 s, so a renewal needs no restart. */
  readonly certFile?: string | undefined;
  /** Used instead of `key`. */
  readonly keyFile?: string | undefined;
  /** Used instead of `ca`. */
  readonly caFile?: string | undefined;
  /** Refuses connections without a client certificate. Default false: clients may use a password instead. */
  readonly requireClientCert?: boolean | undefined;
}

/** The limits and intervals of one gateway. */
export interface EtcdLimits {
  /**
   * Bytes of all requests and responses in progress. One account gets at most half of it for large calls. Default: a
   * quarter of the heap limit.
   */
  readonly memoryBytes?: number;
  /** Bytes of one gRPC request. A JSON request may be half as large again. Default 2 MiB. */
  readonly requestBytes: number;
  /** Bytes of the entries that one range or read-only transaction returns, or keeps for sorting. Default 256 MiB. */
  readonly responseBytes: number;
  /** Entries that one range keeps for sorting. Default 100,000. */
  readonly sortEntries: number;
  /** Open connections. Default 10,000, or one for each 96 KiB of `memoryBytes` if that is fewer. */
  readonly connections: number;
  /** Concurrent calls on one connection, streams included. Default 10,000. */
  readonly streams: number;
  /** Watches on one connection. Default 10,000. */
  readonly watches: number;
  /** How often an idle watch with `progress_notify` receives its revision, in ms. Default 60,000. */
  readonly progressIntervalMs: number;
  /** How long a token from `Authenticate` is valid, in ms. Default one day. */
  readonly tokenTtlMs: number;
}

/** Options of {@link serveEtcd}. */
export interface EtcdOptions {
  /** Default 2379. 0 picks a free port. */
  readonly port?: number | undefined;
  /** The address to listen on. Default `127.0.0.1`. */
  readonly host?: string | undefined;
  readonly tls?: EtcdTlsOptions | undefined;
  /** Gives callers without credentials full access, including membership changes. Default false. */
  readonly open?: boolean | undefined;
  /** Accepts passwords and tokens without TLS beyond loopback, for example behind a TLS proxy. Default false. */
  readonly insecure?: boolean | undefined;
  /** This member's `clientURLs` in the member list. Default: the gateway's `url`. */
  readonly advertise?: string | readonly string[] | undefined;
  /** The origins of browser pages that may call the gateway, such as `https://ops.example`. Default: none. */
  readonly origins?: readonly string[] | undefined;
  /**
   * Deletes a range that exceeds one revision in slices, which is not atomic. Never applies with `prev_kv` or in a
   * transaction. Default false: such a request is refused.
   */
  readonly splitDeletes?: boolean | undefined;
  readonly limits?: { readonly [K in keyof EtcdLimits]?: number | undefined } | undefined;
  /** Handles HTTP requests for paths that are not etcd's, without authentication. Default: 404. */
  readonly fallback?: ((request: IncomingMessage, response: ServerResponse) => unknown) | undefined;
}

/** Checked options, with their defaults. */
export interface Settings extends Pick<EtcdOptions, 'tls' | 'fallback'> {
  readonly port: number;
  readonly host: string;
  readonly open: boolean;
  readonly insecure: boolean;
  readonly splitDeletes: boolean;
  readonly advertise: readonly string[];
  readonly origins: ReadonlySet<string>;
  readonly limits: Required<EtcdLimits>;
}

/** A connection's own memory, and what its calls may hold beyond the budget. */
const connectionBytes = 96 << 10;

const defaultLimits = (memoryBytes: number): Required<EtcdLimits> => ({
  memoryBytes,
  requestBytes: 2 << 20,
  responseBytes: 256 << 20,
  sortEntries: 100_000,
  connections: Math.min(10_000, Math.max(100, Math.floor(memoryBytes / connectionBytes))),
  streams: 10_000,
  watches: 10_000,
  progressIntervalMs: 60_000,
  tokenTtlMs: 86_400_000,
});

/** Client URLs travel in control messages between members, which are small. */
const advertisedMax = 16;
const urlLengthMax = 300;

/** @throws CoterieError ERR_INVALID_ARGUMENT that names the option */
export function settingsOf(options: EtcdOptions): Settings {
  checkObject('options', options);
  const { port = 2379, host = '127.0.0.1', tls, open = false, insecure = false, origins = [] } = options;
  const { advertise: urls, limits, fallback, splitDeletes = false } = options;
  const given = { port, host, tls, open, insecure, advertise: urls, origins, limits, fallback, splitDeletes };
  checkOptionNames('', options, given);
  if (!Number.isInteger(port) || port < 0 || port > 65_535)
    throw invalid('port', `must be an integer from 0 to 65535, not ${shown(port)}`);
  if (typeof host !== 'string' || host === '') throw invalid('host', `must be a name or address, not ${shown(host)}`);
  for (const name of ['open', 'insecure', 'splitDeletes'] as const) checkFlag(name, given[name]);
  if (fallback !== undefined && typeof fallback !== 'function')
    throw invalid('fallback', `must be a function, not ${shown(fallback)}`);
  if (tls !== undefined) checkTls(tls);
  if (!Array.isArray(origins)) throw invalid('origins', `must be a list, not ${shown(origins)}`);
  const advertise = [urls ?? []].flat();
  if (advertise.length > advertisedMax) throw invalid('advertise', `must have at most ${advertisedMax} URLs`);
  for (const url of advertise) clientUrl('advertise', url);
  return {
    ...given,
    host: host.replace(/^\[(.*)\]$/, '$1'),
    advertise: advertise.map((url) => url.replace(/\/$/, '')),
    origins: new Set(origins.map((origin) => clientUrl('origins', origin).origin)),
    limits: limitsOf(limits ?? {}),
  };
}

function checkObject(argument: string, value: unknown): void {
  if (!isPlainObject(value)) throw invalid(argument, `must be an object, not ${shown(value)}`);
}

function checkFlag(argument: string, value: unknown): void {
  if (typeof value !== 'boolean') throw invalid(argument, `must be true or false, not ${shown(value)}`);
}

function checkTls(tls: EtcdTlsOptions): void {
  checkObject('tls', tls);
  const { cert, key, ca, certFile, keyFile, caFile, requireClientCert } = tls;
  checkOptionNames('tls.', tls, { cert, key, ca, certFile, keyFile, caFile, requireClientCert });
  checkFlag('tls.requireClientCert', requireClientCert ?? false);
  for (const name of ['cert', 'key', 'ca'] as const) {
    const given = [tls[name], tls[`${name}File`]].filter((each) => each !== undefined);
    const required = name !== 'ca' || tls.requireClientCert === true;
    if (given.length > 1) throw invalid(`tls.${name}`, `cannot be combined with tls.${name}File`);
    if (given.length === 0 && required) throw invalid(`tls.${name}`, `or tls.${name}File is required`);
    if (given[0]?.length === 0) throw invalid(`tls.${name}`, 'is empty');
  }
}

function clientUrl(argument: string, text: unknown): URL {
  const url = typeof text === 'string' && text.length <= urlLengthMax ? parseUrl(text) : undefined;
  if (url !== undefined && /^https?:$/.test(url.protocol) && url.href === `${url.origin}/`) return url;
  throw invalid(argument, `must have http:// or https:// URLs without a path, not ${shown(text)}`);
}

function limitsOf(given: NonNullable<EtcdOptions['limits']>): Required<EtcdLimits> {
  checkObject('limits', given);
  checkOptionNames('limits.', given, defaultLimits(0));
  const memoryBytes = given.memoryBytes ?? Math.floor(getHeapStatistics().heap_size_limit / 4);
  const limits: Record<keyof EtcdLimits, number> = { ...defaultLimits(memoryBytes) };
  for (const name of Object.keys(limits) as (keyof EtcdLimits)[]) {
    const value = given[name] ?? limits[name];
    const max = name.endsWith('Ms') || name === 'memoryBytes' ? Number.MAX_SAFE_INTEGER : 2 ** 31 - 1;
    if (!Number.isInteger(value) || value < 1 || value > max)
      throw invalid(`limits.${name}`, `must be an integer from 1 to ${max}, not ${shown(value)}`);
    limits[name] = value;
  }
  return limits;
}
