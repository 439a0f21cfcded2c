import { invalid } from '@coterie/errors';
import { shown } from '@coterie/kv';
import { isLoopback } from '@coterie/transport-ws/parts';
import { type PeerOptions } from './peer-options.js';
import { checkBoolean } from './value-checks.js';

/** The longest zone, in characters. */
export const zoneLengthMax = 128;

/**
 * The address that a peer advertises. It is empty for a solo peer, and with port 0 until the peer listens.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT if it cannot be derived
 */
export function advertisedUrl({ name, advertise, listen, cluster }: PeerOptions): string {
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

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function checkRole({ learner, zone, cluster }: PeerOptions): void {
  for (const [argument, value] of Object.entries({ learner, 'cluster.learner': cluster.learner })) {
    checkBoolean(argument, value);
    if (value === true && (cluster.solo === true || (cluster.peers !== undefined && cluster.join === undefined)))
      throw invalid(
        argument,
        'needs cluster.join, cluster.dns or cluster.discovery: the founders of a cluster are voters',
      );
  }
  if (zone !== undefined && (typeof zone !== 'string' || zone === '' || zone.length > zoneLengthMax))
    throw invalid('zone', `must be a string of 1 to ${zoneLengthMax} characters, not ${shown(zone)}`);
}
