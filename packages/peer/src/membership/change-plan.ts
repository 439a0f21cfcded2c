import { CoterieError, invalidWrite } from '@coterie/errors';
import { linkIdOf } from '../network/link-table.js';
import { assignedBeforeDrop, intentOf, mayVote } from '../network/member-intent.js';
import { membersMax, type Member } from '../network/member-record.js';
import { votersMax } from '../options/value-checks.js';
import type { ConfEdit } from './conf-edit.js';
import type { ChangeRequest } from './member-change.js';
import { arrived, isJoining, type TrackedMember } from './member-states.js';
import { isSameUrl } from './member-url.js';
import { whyNoQuorum } from './quorum-check.js';
import { tolerantVoters } from './readiness.js';
import { needsJoin } from './sole-founder.js';

/** The edit for a change, or its refusal. A `transient` refusal depends on health, and may pass in a moment. */
export type ChangePlan = { readonly edit: ConfEdit } | { readonly refusal: CoterieError; readonly transient: boolean };

/**
 * Resolves a change against the leader's applied configuration. Only ids of that configuration are used, and no other
 * change is pending, so a late request cannot revive a member that was removed.
 *
 * @param clientNames the names of remote clients
 * @param soleFounder the leader's name, if it needs `cluster.join` before another member may vote
 */
export function planChange(
  change: ChangeRequest,
  members: readonly TrackedMember[],
  clientNames: readonly string[],
  soleFounder?: string,
): ChangePlan {
  const named = members.filter(({ name }) => name === change.name);
  const member = named.at(-1);
  const older = named.slice(0, -1).map(({ id }) => id);
  if (change.kind === 'add') return planAdd(change, members, clientNames, soleFounder);
  if (change.kind === 'remove')
    return keepingQuorum(change, { remove: named.map(({ id }) => id), retire: change.name }, members);
  if (member === undefined) {
    const names = [...new Set(members.map(({ name }) => name))].join(', ');
    return { refusal: invalidWrite('name', `'${change.name}' is not a member (${names})`), transient: false };
  }
  // The format of levels 1 to 4 has no such field, and a change rewrites the record in the newer one.
  const joining = isJoining(member) || undefined;
  switch (change.kind) {
    case 'promote': {
      if (member.voter) return { edit: { write: [{ ...member, wanted: 'voter' }] } };
      if (soleFounder !== undefined && !('etcd' in change)) return refused(change, needsJoin(soleFounder, member.url));
      const voters = members.filter(({ id, voter }) => voter && !older.includes(id));
      if (voters.length >= votersMax) return refused(change, `the cluster has ${votersMax} voters, which is the limit`);
      if (!member.caughtUp) return refused(change, whyBehind(member), true);
      const write = [{ ...member, ...arrived, voter: true, wanted: 'voter' as const, leaving: undefined }];
      return keepingQuorum(change, { write, remove: older }, members);
    }
    case 'demote': {
      const write = [{ ...member, voter: false, ...demotion(member, 'leaving' in change) }];
      return keepingQuorum(change, { write, remove: older }, members);
    }
    case 'update': {
      const holder = holderOfUrl(change, members);
      if (holder !== undefined) return refused(change, `'${holder.name}' has the address ${change.url}`);
      return {
        edit: { write: [{ ...member, joining, url: change.url, advertised: member.advertised ?? member.url }] },
      };
    }
    case 'describe': {
      const {
        url,
        zone,
        listed = member.listed,
        staying,
        advertised = url === member.url ? member.advertised : url,
      } = change;
      const returned = staying === true && member.leaving === true;
      const { wanted } = intentOf(member).assigned;
      const marks = returned ? { wanted, leaving: undefined, returning: true as const } : {};
      return {
        edit: { basic: zone === undefined, write: [{ ...member, joining, url, advertised, zone, listed, ...marks }] },
      };
    }
  }
}

/**
 * The learners that can take the vote without which an edit would leave no fault tolerance. Autopilot would promote one
 * a moment later, but the operator may take the next member down as soon as the call returns.
 */
export function sparesFor({ write = [], remove = [] }: ConfEdit, members: readonly TrackedMember[]): TrackedMember[] {
  const others = members.filter(({ id }) => !remove.includes(id) && !write.some((each) => each.id === id));
  const isTolerant = (all: readonly { voter: boolean }[]): boolean =>
    all.filter((m) => m.voter).length >= tolerantVoters;
  if (!isTolerant(members) || isTolerant([...others, ...write])) return [];
  return others.filter((member) => !member.voter && mayVote(member) && !isJoining(member));
}

/** The stored record of a leaving member is marked as demoted too, so that no leader promotes it. */
function demotion(member: Member, leaving: boolean): Pick<Member, 'wanted' | 'leaving' | 'promoted'> {
  if (!leaving) return { wanted: 'demoted', leaving: undefined };
  return mayVote(member) ? { wanted: 'demoted', leaving, promoted: member.wanted === 'voter' || undefined } : {};
}

/**
 * Whether a member was added without a name, as etcd's API does. It is identified by its address. As in etcd, it may
 * join any cluster of one, because etcd's tools do not restart the first member.
 */
export function isUnnamed({ name }: Pick<Member, 'name'>): boolean {
  return name.startsWith('unnamed-');
}

/** The member of another name that has this address. */
export function holderOfUrl<M extends Member>(
  wanted: Pick<Member, 'name' | 'url'>,
  members: readonly M[],
): M | undefined {
  return members.find(({ name, url }) => name !== wanted.name && isSameUrl(url, wanted.url));
}

/** Why a name cannot be added with this link, for any caller. */
export function whyNotAdd(
  { name, link }: Pick<Member, 'name' | 'link'>,
  members: readonly Member[],
  clientNames: readonly string[],
): string | undefined {
  const others = members.filter((member) => member.name !== name);
  if (clientNames.includes(name)) return `'${name}' is the name of a client, which cannot become a member`;
  if (new Set(others.map((member) => member.name)).size >= membersMax)
    return `the cluster has ${membersMax} members, which is the limit`;
  const collision = others.find((member) => member.link === link);
  return collision && `its link id collides with that of '${collision.name}': choose another name or address`;
}

function planAdd(
  change: ChangeRequest & { readonly kind: 'add' },
  members: readonly TrackedMember[],
  clientNames: readonly string[],
  soleFounder: string | undefined,
): ChangePlan {
  const { name, url } = change;
  const link = linkIdOf(name, url);
  const present = members.findLast((member) => member.name === name);
  if (present?.wanted === 'learner' && isSameUrl(present.url, url))
    return { edit: { write: [{ ...present, byOption: false }] } };
  if (present !== undefined)
    return refused(change, `it is already a member at ${present.url}; use update, demote or remove`);
  const holder = holderOfUrl(change, members);
  if (holder !== undefined) return refused(change, `'${holder.name}' has the address ${url}`);
  const why = whyNotAdd({ name, link }, members, clientNames);
  if (why !== undefined) return refused(change, why);
  const wanted = change.learner === true ? 'learner' : assignedBeforeDrop(name, members)?.wanted;
  if (soleFounder !== undefined && mayVote({ wanted }) && !isUnnamed(change))
    return refused(change, needsJoin(soleFounder, url));
  const role = { wanted, byOption: false, voter: false };
  return { edit: { write: [{ id: 0, name, url, link, ...role, incarnation: '', joining: true }] } };
}

function whyBehind({ incarnation, healthy, lag }: TrackedMember): string {
  if (incarnation === '') return 'it has not started yet, so it has not caught up';
  return healthy
    ? `it has not caught up: it lags by ${lag} entries`
    : `it does not respond, and lags by ${lag} entries`;
}

function keepingQuorum(change: ChangeRequest, edit: ConfEdit, members: readonly TrackedMember[]): ChangePlan {
  const why = whyNoQuorum(edit, members);
  if (why === undefined) return { edit };
  const allUp = members.map((member) => ({ ...member, healthy: true }));
  return refused(change, why, whyNoQuorum(edit, allUp) === undefined, 'quorum');
}

function refused(change: ChangeRequest, why: string, transient = false, reason?: 'quorum'): ChangePlan {
  const what = 'leaving' in change ? `'${change.name}' cannot leave` : `cannot ${change.kind} '${change.name}'`;
  const fields = { outcome: 'not-applied', retryable: transient, ...(reason && { reason }) } as const;
  return { refusal: new CoterieError('ERR_CONFLICT', { message: `${what}: ${why}`, ...fields }), transient };
}
