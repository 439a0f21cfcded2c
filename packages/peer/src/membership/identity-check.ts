import { CoterieError } from '@coterie/errors';
import type { Random } from '@coterie/raft';
import { freshIdentity, type Identity } from '../data-dir/identity.js';
import type { LinkDirectory } from '../network/link-directory.js';

/**
 * Who a peer is as it starts: as its directory says, or somebody new.
 *
 * A restored directory may have been made without a list of peers: the first list that it is opened with is its own
 * from then on. None of the others has founded anything, so no incarnation stands for them, and they join as new
 * members.
 */
export function settledIdentity(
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
 * A directory of somebody else is refused before anything is written to it.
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
