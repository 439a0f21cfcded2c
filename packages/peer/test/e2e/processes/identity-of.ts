import { DataDir, diskPorts } from '@coterie/mvcc/parts';
import { parseIdentity, type Identity } from '../../../src/data-dir/identity.js';
import type { PeerCluster } from './peer-cluster.js';

/** Reads the identity in a peer's data directory. */
export function identityOf(cluster: PeerCluster, name: string): Identity {
  const dir = cluster.dataDir(name);
  return parseIdentity(new DataDir(diskPorts(dir, undefined)).identity() ?? {}, dir);
}
