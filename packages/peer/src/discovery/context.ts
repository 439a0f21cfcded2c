import type { LinkFaultReason } from '@coterie/raft';
import type { PeerProblem } from '../api/engine.js';
import { contactsMax, type Contact, type Contacts } from './contacts.js';
import type { SourcePoller } from './source-poller.js';
import type { DiscoverySource } from './source.js';

/** What a peer has discovered so far. */
export interface DiscoveryContext {
  readonly source: DiscoverySource;
  readonly poller: SourcePoller;
  readonly contacts: Contacts;
  /** The URL that the local peer advertises. */
  url(): string;
  now(): number;
}

/** A problem that concerns the source, or discovery as a whole. */
export function sourceProblem({ source }: DiscoveryContext, message: string): PeerProblem {
  return { name: source.name, url: '', reason: 'discovery', message };
}

/** The reasons why the view may be missing a peer or a member. A bootstrap needs this list to be empty. */
export function viewProblems(context: DiscoveryContext): readonly PeerProblem[] {
  const { source, poller, contacts } = context;
  const ofSource = (text: string): readonly PeerProblem[] => [
    sourceProblem(context, `${source.option} '${source.name}' ${text}`),
  ];
  if (!poller.isCurrent)
    return ofSource(
      poller.failure === undefined ? 'has not answered yet' : `cannot be read (${poller.failure}); retrying`,
    );
  if (!contacts.all.some((contact) => contacts.isListed(contact)))
    return ofSource(`lists no addresses yet: ${source.adviceIfUnlisted}`);
  if (contacts.overflows(context.now())) return ofSource(`leads to more than ${contactsMax} addresses`);
  const silent = contacts.all.filter(({ answer }) => answer === undefined).map((c) => silence(c, context));
  // A founder's URL is stored in the cluster's configuration, so it must lead to that founder.
  const misdirected = contacts.peers().flatMap(({ name, url, incarnation }): PeerProblem[] => {
    const found = contacts.get(url)?.answer;
    if (found === undefined || found.incarnation === incarnation) return [];
    const message = `it advertises ${url}, but another process ('${found.name}') answers there: give each peer its own advertise`;
    return [{ name, url, reason: 'misdirected', message }];
  });
  return [...silent, ...misdirected];
}

const remedies: Partial<Record<LinkFaultReason, string>> = {
  refused: 'A peer listens only on 127.0.0.1 unless its listen.host is set',
  http: 'All peers need the same listen.path, and TLS with a cluster.secret beyond loopback',
  tls:
    "All peers need listen.tls 'secret', or each a certificate for the service's DNS name or its own host, " +
    'from a CA in listen.tls.caFile',
  'not-admitted': 'All peers need the same cluster.secret',
  'other-cluster': 'All peers need the same cluster.id',
};

function silence({ url, fault }: Contact, { source }: DiscoveryContext): PeerProblem {
  if (fault === undefined) return { name: url, url, reason: 'discovery', message: 'waiting for its first answer' };
  const remedy = remedies[fault.reason];
  const message = `${fault.detail}: a bootstrap waits until this address answers or leaves '${source.name}'`;
  return { name: url, url, reason: fault.reason, message: remedy === undefined ? message : `${message}. ${remedy}` };
}
