import { invalid } from '@coterie/errors';
import { checkMethods, checkName, checkOptionNames, type Logger } from '@coterie/kv';
import { checkSecretText, checkTlsOptions } from '@coterie/transport-ws/parts';
import type { CertificateFiles, Streams } from '@coterie/transport-ws';
import type { SecureContextOptions } from 'node:tls';

/** Options of {@link connect}. `undefined` selects the default. */
export interface ClientOptions {
  /** The URLs of some or all members, or of a load balancer. The client learns the other members' URLs. */
  urls: readonly string[];
  cluster: {
    id: string;
    /** This client's secret if it has a `name`, otherwise the cluster secret. */
    secret?: string | undefined;
    /** Allows `ws:` beyond loopback. Default false. */
    insecure?: boolean | undefined;
  };
  /**
   * The client's name in the members' `clients` option, which sets its permissions. Unnamed clients have full access.
   */
  name?: string | undefined;
  /**
   * TLS settings for `wss:` URLs. `'secret'` needs no certificates: `cluster.secret`, which must have at least 32
   * characters, authenticates both ends. Otherwise options of `tls.connect`, or certificate files that can be renewed.
   * With `servername`, the members' certificates must be valid for that name instead of the hosts in `urls`.
   */
  tls?: (SecureContextOptions & CertificateFiles & { servername?: string | undefined }) | 'secret' | undefined;
  /** Opens the connections instead of TCP, for members with `listen.streams`. They never count as loopback. */
  streams?: (Pick<Streams, 'dial'> & Partial<Streams>) | undefined;
  /** The connection timeout per member, in ms. Default 2,000. */
  dialTimeoutMs?: number | undefined;
  /** The default `timeoutMs` of reads and writes. Default 10,000, which restarts while earlier writes finish. */
  requestTimeoutMs?: number | undefined;
  /** The client leaves a member that is silent for this long, in ms. Default 1,000. */
  keepAliveMs?: number | undefined;
  /**
   * After this many ms without calls, watches or leases, the client disconnects until the next one, except for a brief
   * check of the member list at least every 30 s. Default 300,000.
   */
  idleTimeoutMs?: number | undefined;
  /** Makes `connect` return without waiting for a member. Calls then wait for one, and report a refusal. */
  lazy?: boolean | undefined;
  /** Without a logger, problems that need an operator become process warnings. `false` turns those off. */
  logger?: Logger | false | undefined;
}

const times = { dialTimeoutMs: 2_000, requestTimeoutMs: 10_000, keepAliveMs: 1_000, idleTimeoutMs: 300_000 } as const;

const known = { urls: true, cluster: true, name: true, tls: true, streams: true, lazy: true, logger: true, ...times };
const knownOfCluster = { id: true, secret: true, insecure: true };

const example = "{ urls: ['ws://127.0.0.1:7001'], cluster: { id: 'orders' } }";

/**
 * @returns the times with their defaults
 * @throws CoterieError ERR_INVALID_ARGUMENT that names the option
 */
export function checkClientOptions(options: ClientOptions): Readonly<Record<keyof typeof times, number>> {
  if (!isObject(options)) throw invalid('options', `must be an object such as ${example}`);
  checkOptionNames('', options, known satisfies Record<keyof ClientOptions, unknown>);
  const { urls, cluster, name } = options as { readonly [K in keyof ClientOptions]: unknown };
  if (!Array.isArray(urls) || urls.length === 0 || urls.some((url) => typeof url !== 'string'))
    throw invalid('urls', "must be a list of addresses such as ['ws://127.0.0.1:7001']");
  if (!isObject(cluster)) throw invalid('cluster', "must be an object such as { id: 'orders' }");
  checkOptionNames('cluster.', cluster, knownOfCluster satisfies Record<keyof ClientOptions['cluster'], unknown>);
  checkName('cluster.id', cluster['id']);
  const { secret } = cluster;
  if (secret !== undefined && (typeof secret !== 'string' || secret.length < 16 || secret.trim() === ''))
    throw invalid('cluster.secret', "must be a string of 16 characters or more (32 with tls: 'secret'), and not blank");
  if (secret !== undefined) checkSecretText('cluster.secret', secret);
  if (name !== undefined && (typeof name !== 'string' || name === ''))
    throw invalid('name', "must be a name in the members' clients option");
  if (typeof (options.lazy ?? false) !== 'boolean') throw invalid('lazy', 'must be true or false');
  checkMethods('streams', options.streams, ['dial']);
  checkTls(options.tls, options.urls);
  const complete: Record<keyof typeof times, number> = { ...times };
  for (const each of Object.keys(times) as (keyof typeof times)[]) {
    const value: unknown = options[each] ?? times[each];
    if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 1 || value > 2 ** 31 - 1)
      throw invalid(each, `must be a whole number of ms from 1 to ${2 ** 31 - 1}`);
    complete[each] = value;
  }
  return complete;
}

function checkTls(tls: unknown, urls: readonly string[]): void {
  checkTlsOptions('tls', tls);
  if (tls === 'secret') {
    const plain = urls.findIndex((url) => /^\s*ws:/i.test(url));
    if (plain >= 0) throw invalid(`urls[${plain}]`, "is not encrypted: with tls 'secret', write wss://");
  } else if (isObject(tls) && tls['servername'] !== undefined && typeof tls['servername'] !== 'string') {
    throw invalid('tls.servername', 'must be a host name');
  }
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
