import { invalid } from '@coterie/errors';
import { shown } from '@coterie/kv';
import type { Transport } from '@coterie/raft';
import { isLoopback } from '@coterie/transport-ws';

/** The options that decide how a peer joins. They are not validated yet. */
interface JoinOptions {
  readonly name: string;
  readonly advertise?: string | undefined;
  readonly learner?: unknown;
  readonly zone?: unknown;
  readonly transport?: Transport | undefined;
  readonly listen?:
    { readonly port?: number | undefined; readonly host?: string | undefined; readonly tls?: unknown } | undefined;
  readonly cluster: {
    readonly peers?: Readonly<Record<string, string>> | undefined;
    readonly join?: readonly string[] | undefined;
    readonly solo?: true | undefined;
    readonly learner?: unknown;
  };
}

/** The longest zone, in characters. */
export const zoneLengthMax = 128;
/** The most addresses in `cluster.join`. */
const joinMax = 256;

/**
 * The address that a peer advertises. It is empty for a solo peer, and with port 0 until the peer listens.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT if it cannot be derived
 */
export function advertisedUrl({ name, advertise, listen, cluster }: JoinOptions): string {
  const given = advertise ?? cluster.peers?.[name];
  if (given !== undefined || cluster.solo === true) return given ?? '';
  const { port, host = '127.0.0.1', tls } = listen ?? {};
  const example = 'the address at which the other members reach this peer, such as ws://10.0.0.4:7001';
  if (port === undefined || host === '0.0.0.0' || host === '::') throw invalid('advertise', `is required: ${example}`);
  const remote = cluster.join?.find((url) => !isLoopback(new URL(url).hostname));
  if (remote !== undefined && isLoopback(host))
    throw invalid('listen.host', `is ${host}, which the member at ${remote} cannot reach: set it, or set advertise`);
  return port === 0 ? '' : `${tls === undefined ? 'ws' : 'wss'}://${host.includes(':') ? `[${host}]` : host}:${port}`;
}

/**
 * @param checkUrl checks one address
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function checkJoin(
  join: unknown,
  transport: Partial<Transport> | undefined,
  checkUrl: (argument: string, url: unknown) => void,
): void {
  if (!Array.isArray(join) || join.length === 0 || join.length > joinMax) {
    const example = "['ws://10.0.0.1:7001']";
    throw invalid(
      'cluster.join',
      `must list 1 to ${joinMax} addresses of members, such as ${example}, not ${shown(join)}`,
    );
  }
  for (const [at, url] of join.entries()) checkUrl(`cluster.join[${at}]`, url);
  if (typeof transport?.start === 'function' && (transport.request === undefined || transport.setSelf === undefined))
    throw invalid('cluster.join', 'needs a transport with the methods request and setSelf');
}

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function checkRole({ learner, zone, cluster }: JoinOptions): void {
  for (const [argument, value] of Object.entries({ learner, 'cluster.learner': cluster.learner })) {
    if (value !== undefined && typeof value !== 'boolean')
      throw invalid(argument, `must be a boolean, not ${shown(value)}`);
    if (value === true && (cluster.solo === true || (cluster.peers !== undefined && cluster.join === undefined)))
      throw invalid(
        argument,
        'needs cluster.join, cluster.dns or cluster.discovery: the founders of a cluster are voters',
      );
  }
  if (zone !== undefined && (typeof zone !== 'string' || zone === '' || zone.length > zoneLengthMax))
    throw invalid('zone', `must be a string of 1 to ${zoneLengthMax} characters, not ${shown(zone)}`);
}
