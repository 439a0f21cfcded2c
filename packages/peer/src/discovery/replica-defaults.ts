import os from 'node:os';
import { invalid } from '@coterie/errors';
import { inMemory } from '@coterie/kv';
import { DataDir, diskPorts } from '@coterie/mvcc/parts';
import { systemRandom } from '@coterie/system';
import { checkPeerOptions } from '../options/check-options.js';
import { defaultName, defaultUrl, isWildcard, type Endpoint, type HostFacts } from '../options/host-defaults.js';
import type { ListenOptions, PeerOptions, ReplicaOptions } from '../options/peer-options.js';
import { isObject } from '../options/value-checks.js';

const thisHost: HostFacts = {
  get hostname() {
    return os.hostname();
  },
  get interfaces() {
    return Object.values(os.networkInterfaces()).flatMap((addresses) => addresses ?? []);
  },
};

/**
 * Checks the options, and fills in `name` and `advertise` for a peer that finds its cluster by `dns`, `discovery` or
 * `join`. It reads the data directory, but writes nothing.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT that names the option; ERR_CORRUPT, ERR_STORAGE
 */
export async function completeOptions(given: PeerOptions | ReplicaOptions, host = thisHost): Promise<PeerOptions> {
  const { peers, join, dns, discovery } = isObject(given) && isObject(given.cluster) ? given.cluster : noCluster;
  if (peers !== undefined || (join ?? dns ?? discovery) === undefined) {
    checkPeerOptions(given as PeerOptions);
    return given as PeerOptions;
  }
  const { name = 'unnamed' } = given;
  checkPeerOptions({ ...given, name });
  const endpoint = given.listen && endpointOf(given.listen);
  // Without a wildcard or a shared server, `advertisedUrl` has the default, and checks it against `cluster.join`.
  const derived = endpoint !== undefined && (join === undefined || isWildcard(endpoint.host) || given.listen?.server);
  const advertise = given.advertise ?? (derived ? defaultUrl(endpoint, host) : undefined);
  if (advertise === undefined && endpoint === undefined) {
    const own = given.listen === undefined ? 'with transport' : 'with listen.streams';
    const when = given.listen?.server ? 'unless listen.server is already listening on a port' : own;
    throw invalid('advertise', `is required ${when}: the address at which the other members reach this peer`);
  }
  const chosen = given.name ?? storedName(given.dataDir) ?? defaultName(host, nameParts(endpoint, advertise));
  return { ...given, name: chosen, advertise };
}

const noCluster: Readonly<Record<string, undefined>> = {};

function endpointOf({ server, path = '/', tls, host = '127.0.0.1', port }: ListenOptions): Endpoint | undefined {
  if (server === undefined) return port === undefined ? port : { secure: tls !== undefined, host, port, path: '/' };
  const bound = server.address();
  if (bound === null || typeof bound === 'string') return undefined;
  return { secure: 'setSecureContext' in server, host: bound.address, port: bound.port, path };
}

/** A member keeps its name with its disk, even when the host name or the port changes. Reading it needs no lock. */
function storedName(dataDir: string): string | undefined {
  const name = dataDir === inMemory ? undefined : new DataDir(diskPorts(dataDir, undefined)).identity()?.['name'];
  return typeof name === 'string' ? name : undefined;
}

/** What distinguishes this replica from others on the same host. */
function nameParts(endpoint: Endpoint | undefined, advertise = ''): readonly string[] {
  if (endpoint === undefined) return [advertise.replace(/^[^:]*:\/*/, '')];
  const { host, port } = endpoint;
  const suffix = port === 0 ? systemRandom.nextInt(2 ** 32).toString(16) : String(port);
  return isWildcard(host) || host === '127.0.0.1' ? [suffix] : [host, suffix];
}
