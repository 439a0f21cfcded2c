import { CoterieError } from '@coterie/errors';
import type { Random } from '@coterie/raft';
import { freshIdentity, inMemorySuffix, type Identity } from '../data-dir/identity.js';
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
  directory: LinkDirectory,
  random: Random,
  inMemory = false,
): Identity {
  const { links, self } = directory;
  if (found === undefined) return emptyIdentity(clusterId, directory, random, inMemory);
  if (found.memberId === undefined || found.founders !== undefined) return found;
  const founders = links.map((link) => ({
    name: link.name,
    url: link.address,
    incarnation: link === self ? found.incarnation : '',
  }));
  return { ...found, founders };
}

/** A new incarnation. An unlisted peer stores its first address, because the leader may record it before a restart. */
export function emptyIdentity(
  clusterId: string,
  { self, listed, url }: LinkDirectory,
  random: Random,
  inMemory: boolean,
): Identity {
  const fresh = freshIdentity(clusterId, self.name, random);
  const identity = inMemory ? { ...fresh, incarnation: fresh.incarnation + inMemorySuffix } : fresh;
  return Object.hasOwn(listed, self.name) || url === '' ? identity : { ...identity, url };
}

/**
 * Whether a directory that is not a member may bootstrap the cluster of its static list. With `cluster.join`, or with
 * an address book from an earlier membership, the cluster is known to exist, and may have members that are not listed.
 */
export function mayBootstrap({ book }: Pick<Identity, 'book'>, hasJoin: boolean): boolean {
  return !hasJoin && book === undefined;
}

/**
 * Refuses a directory of another cluster, name or peer list, before anything is written to it. Once the members have
 * changed, or with `cluster.join`, the stored membership wins over any list.
 *
 * @throws CoterieError ERR_DATA_DIR_MISMATCH
 */
export function checkIdentity(
  identity: Identity,
  clusterId: string,
  peers: Pick<LinkDirectory, 'self' | 'names' | 'isSameList'>,
  dir = '',
  { hasJoin = false, solo = false } = {},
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
  const others = identity.book?.members.filter((member) => member.name !== name).map((member) => member.name) ?? [];
  if (solo && identity.removed !== true && (others.length > 0 || (identity.book && identity.memberId === undefined))) {
    throw mismatch(
      `${directory} belongs to a cluster with other members (${others.join(', ')}), so it cannot be opened with cluster.solo`,
    );
  }
  const founders = identity.founders?.map((founder) => founder.name).sort();
  if (founders !== undefined && identity.book === undefined && !hasJoin && !peers.isSameList(founders)) {
    throw mismatch(
      `${directory} belongs to a cluster that was bootstrapped with ${founders.join(', ')}; cluster.peers lists ${peers.names.join(', ')}. ` +
        'Editing the list does not change the members: list the original ones, and see docs/operations/membership.md. ' +
        'To continue with other members after a forced recovery, replace cluster.peers with cluster.join (docs/operations/recovery.md)',
    );
  }
}
