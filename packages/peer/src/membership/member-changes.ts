import type { ChangeResult, ConfChange, CoreStatus } from '@coterie/raft';
import type { Founder, Identity } from '../data-dir/identity.js';
import type { ControlMessageOf } from '../network/control-message.js';
import type { LinkDirectory } from '../network/link-directory.js';
import { encodeMember, type Member } from '../network/member-record.js';

/** What the leader needs to change the configuration. */
export interface ChangeHost {
  readonly directory: LinkDirectory;
  readonly identity: Identity;
  status(): CoreStatus;
  featureLevel(): number;
  change(change: ConfChange, records: readonly (Uint8Array | undefined)[]): ChangeResult;
}

type JoinAnswer =
  | { readonly type: 'refused'; readonly reason: string }
  | { readonly type: 'joined'; readonly memberId: number; readonly founders: readonly Founder[] };

/** A learner within this many entries of the commit index is promoted. etcd requires 90 % of the leader's log. */
const caughtUpEntries = 1000;

/** The most previous ids of a name that one change removes. This stays below the step limit of a change. */
const removalsMax = 100;

/**
 * Handles a join request on the leader by adding the sender as a learner. The sender repeats its request until it gets
 * an answer, so `joined` is returned for the first request after the change is applied.
 */
export function acceptJoin(host: ChangeHost, request: ControlMessageOf<'join'>): JoinAnswer | undefined {
  const { directory, identity } = host;
  const { name, url, incarnation, supports = 1 } = request;
  const status = host.status();
  if (status.role !== 'leader') return undefined;
  const refused = (reason: string): JoinAnswer => ({ type: 'refused', reason: `${identity.name}: ${reason}` });
  if (!directory.isSameList(request.names)) return refused(`the static list here is ${directory.names.join(', ')}`);
  if (supports < host.featureLevel())
    return refused(`the cluster is at feature level ${host.featureLevel()}, your build knows ${supports}`);
  const sameName = directory.members.filter((member) => member.name === name);
  const present = sameName.find((member) => member.incarnation === incarnation);
  if (present !== undefined) return { type: 'joined', memberId: present.id, founders: identity.founders ?? [] };
  // The name is in use: either the sender is misconfigured, or the previous member has only just died.
  if (sameName.some((member) => member.id === status.id || isActive(member, status))) return undefined;
  // A peer that repeatedly loses its disk before it catches up must leave only one learner behind.
  const stale = sameName.filter((member) => status.conf.learners.includes(member.id));
  // This fails while another change is pending. The sender then retries.
  host.change({ transition: 'auto', steps: [{ op: 'addLearner', id: 0 }, ...removals(stale)] }, [
    encodeMember({ name, url, incarnation }),
  ]);
  return undefined;
}

/**
 * Promotes one learner that has caught up. The same joint change removes the previous ids of its name, so a quorum
 * never counts a member that has lost its vote with its disk.
 */
export function promoteLearner(host: ChangeHost, status: CoreStatus): void {
  const { members } = host.directory;
  for (const { id, learner, recentActive, match } of status.progress) {
    if (!learner || !recentActive || match === 0 || match + caughtUpEntries < status.commit) continue;
    const name = members.find((member) => member.id === id)?.name;
    const others = members.filter((member) => member.name === name && member.id !== id);
    // A newer incarnation of the name takes precedence, and an older one that is active again is not evicted.
    if (name === undefined || others.some((member) => member.id > id || isActive(member, status))) continue;
    host.change({ transition: 'auto', steps: [{ op: 'addVoter', id }, ...removals(others)] }, []);
    return;
  }
}

function isActive(member: Member, { progress }: CoreStatus): boolean {
  return progress.some(({ id, recentActive }) => id === member.id && recentActive);
}

function removals(members: readonly Member[]): ConfChange['steps'] {
  return members.slice(0, removalsMax).map(({ id }) => ({ op: 'remove', id }));
}
