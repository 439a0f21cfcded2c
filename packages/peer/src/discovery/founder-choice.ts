import type { Announcement } from './announcement.js';

/** The founders that a view yields, or why it yields none. */
export type FounderChoice =
  | { readonly founders: readonly Announcement[]; readonly obstacle?: undefined }
  | { readonly founders?: undefined; readonly obstacle: string };

/** The peers that may become founders, best first. Every peer sorts them alike. */
export function candidatesOf(peers: readonly Announcement[]): readonly Announcement[] {
  return peers
    .filter(({ rank }) => rank !== undefined)
    .sort((a, b) => a.rank! - b.rank! || (a.name < b.name ? -1 : Number(a.name > b.name)));
}

/**
 * Chooses the first `expect` candidates.
 *
 * @param peers all discovered peers, the local one included
 */
export function chooseFounders(peers: readonly Announcement[]): FounderChoice {
  const informed = peers.find((peer) => (peer.memberOf ?? peer.existing) !== undefined);
  if (informed !== undefined) {
    return {
      obstacle: `'${informed.name}' has seen an existing cluster, so no new one is bootstrapped. If that cluster is gone for good, empty the data directory of '${informed.name}' and restart it`,
    };
  }
  for (const peer of peers) {
    const twin = peers.find(({ name, incarnation }) => name === peer.name && incarnation !== peer.incarnation);
    if (twin !== undefined)
      return { obstacle: `${peer.url} and ${twin.url} both use the name '${peer.name}': give each its own name` };
  }
  const [first, ...rest] = peers.filter(({ expect }) => expect !== undefined);
  if (first?.expect === undefined)
    return { obstacle: 'no member of a cluster was found. To bootstrap a new cluster, set cluster.expect' };
  const other = rest.find(({ expect }) => expect !== first.expect);
  if (other !== undefined) {
    return {
      obstacle: `cluster.expect is ${first.expect} on '${first.name}' and ${other.expect} on '${other.name}': give all peers the same value`,
    };
  }
  const candidates = candidatesOf(peers);
  if (candidates.length >= first.expect) return { founders: candidates.slice(0, first.expect) };
  const names = candidates.length === 0 ? '' : ` (${candidates.map(({ name }) => name).join(', ')})`;
  return { obstacle: `waiting for more peers: found ${candidates.length}${names}, cluster.expect is ${first.expect}` };
}
