import { CoterieError } from '@coterie/errors';
import type { Random } from '@coterie/raft';
import { freshIdentity, type Identity } from '../data-dir/identity.js';
import type { LinkDirectory } from '../network/link-directory.js';

/**
 * The identity with which a peer starts: the stored one, or a new one for an empty directory.
 *
 * A directory that was restored without a peer list adopts the first list that it is opened with. The other peers get
 * no incarnation in it, so they join as new members.
 */
export function startingIdentity(
  found: Identity | undefined,
  clusterId: string,
  { links, self }: LinkDirectory,
  random: Random,
): Identity {
  if (found === undefined) return freshIdentity(clusterId, self.name, random);
  if (found.memberId === undefined || found.founders !== undefined) return found;
  const founders = links.map((link) => ({
    name: link.name,
    url: link.address,
    incarnation: link === self ? found.incarnation : '',
  }));
  return { ...found, founders };
}

/**
 * Refuses a directory of another cluster, name or peer list, before anything is written to it.
 *
 * @throws CoterieError ERR_DATA_DIR_MISMATCH
 */
export function checkIdentity(
  identity: Identity,
  clusterId: string,
  peers: Pick<LinkDirectory, 'self' | 'names' | 'isSameList'>,
  dir = '',
): void {
  const { name } = peers.self;
  const directory = `the data directory${dir === '' ? '' : ` ${dir}`}`;
  const mismatch = (message: string): CoterieError => new CoterieError('ERR_DATA_DIR_MISMATCH', { message });
  if (identity.clusterId !== clusterId) {
    throw mismatch(
      `${directory} belongs to the cluster '${identity.clusterId}', not to '${clusterId}': correct cluster.id, or choose another directory`,
    );
  }
  if (identity.name !== name) {
    throw mismatch(
      `${directory} belongs to the member '${identity.name}', not to '${name}': each peer needs its own directory`,
    );
  }
  const founders = identity.founders?.map((founder) => founder.name).sort();
  if (founders !== undefined && !peers.isSameList(founders)) {
    throw mismatch(
      `${directory} belongs to a cluster that was bootstrapped with ${founders.join(', ')}; cluster.peers lists ${peers.names.join(', ')}. ` +
        'This version cannot change the members: list the original ones, or start a new cluster in empty directories',
    );
  }
}
