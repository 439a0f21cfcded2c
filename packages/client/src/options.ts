import { invalid } from '@coterie/errors';
import { checkMethods, checkName, checkOptionNames, type Logger } from '@coterie/kv';
import type { CertificateFiles } from '@coterie/transport-ws';
import type { SecureContextOptions } from 'node:tls';

/** What {@link connect} takes. An option that is `undefined` is as if left out. */
export interface ClientOptions {
  /** Addresses of members, as in `cluster.peers` of a peer: all of them, or as many as you know. */
  urls: readonly string[];
  cluster: {
    id: string;
    /** That of this client, where it has a `name`; otherwise that of the cluster. */
    secret?: string | undefined;
    /** Allows `ws:` beyond loopback. Default false. */
    insecure?: boolean | undefined;
  };
  /** As the members know it (`clients` of `openPeer`), with the rights that they give it. Left out: those of a peer. */
  name?: string | undefined;
  /** For `wss:` addresses, as for `tls.connect`, or as files that may be renewed. */
  tls?: (SecureContextOptions & CertificateFiles) | undefined;
  /** How long one member has to answer when it is dialled. Default 2,000. */
  dialTimeoutMs?: number | undefined;
  /** Default for every read and write. Default 10,000. */
  requestTimeoutMs?: number | undefined;
  /** A member that is silent for so long is left. Default 1,000. */
  keepAliveMs?: number | undefined;
  /** Without any call, watch or lease for so long, the connection is closed until the next one. Default 300,000. */
  idleTimeoutMs?: number | undefined;
  logger?: Logger | undefined;
}

const times = { dialTimeoutMs: 2_000, requestTimeoutMs: 10_000, keepAliveMs: 1_000, idleTimeoutMs: 300_000 } as const;

const known: Readonly<Record<keyof ClientOptions, true>> = {
  ...{ urls: true, cluster: true, name: true, tls: true, logger: true },
  ...{ dialTimeoutMs: true, requestTimeoutMs: true, keepAliveMs: true, idleTimeoutMs: true },
};
const knownOfCluster: Readonly<Record<keyof ClientOptions['cluster'], true>> = {
  id: true,
  secret: true,
  insecure: true,
};

const example = "{ urls: ['ws://127.0.0.1:7001'], cluster: { id: 'orders' } }";

/**
 * @returns the times with their defaults
 * @throws CoterieError ERR_INVALID_ARGUMENT that names the option
 */
export function checkClientOptions(options: ClientOptions): Readonly<Record<keyof typeof times, number>> {
  if (!isObject(options)) throw invalid('options', `must be an object such as ${example}`);
  checkOptionNames('', options, known);
  const { urls, cluster, name } = options as { readonly [K in keyof ClientOptions]: unknown };
  if (!Array.isArray(urls) || urls.length === 0 || urls.some((url) => typeof url !== 'string'))
    throw invalid('urls', "must be a list of addresses such as ['ws://127.0.0.1:7001']");
  if (!isObject(cluster)) throw invalid('cluster', "must be an object such as { id: 'orders' }");
  checkOptionNames('cluster.', cluster, knownOfCluster);
  checkName('cluster.id', cluster['id']);
  if (cluster['secret'] !== undefined && (typeof cluster['secret'] !== 'string' || cluster['secret'].length < 16))
    throw invalid('cluster.secret', 'must be a text of 16 characters or more');
  if (name !== undefined && (typeof name !== 'string' || name === ''))
    throw invalid('name', 'must be a name that the members know');
  checkMethods('logger', options.logger, ['debug', 'info', 'warn', 'error']);
  const complete: Partial<Record<keyof typeof times, number>> = {};
  for (const each of Object.keys(times) as (keyof typeof times)[]) {
    const value: unknown = options[each] ?? times[each];
    if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 1 || value > 2 ** 31 - 1)
      throw invalid(each, `must be a whole number of ms from 1 to ${2 ** 31 - 1}`);
    complete[each] = value;
  }
  return complete as Record<keyof typeof times, number>;
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
