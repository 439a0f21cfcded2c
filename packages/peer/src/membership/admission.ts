import { checkName } from '@coterie/kv';
import type { TransportCaller } from '@coterie/raft';
import type { Founder } from '../data-dir/identity.js';
import type { ControlMessageOf } from '../network/control-message.js';
import { founderLink, linkIdOf } from '../network/link-table.js';
import { assignedBeforeDrop, intentOf, mayVote } from '../network/member-intent.js';
import type { Assignment } from '../network/removals.js';
import { holderOfUrl, isUnnamed, whyNotAdd } from './change-plan.js';
import type { ConfEdit } from './conf-edit.js';
import { isJoining, type TrackedMember } from './member-states.js';
import { isSameUrl, isZone, storableUrl, whyBadUrl } from './member-url.js';
import { needsJoin } from './sole-founder.js';

/** What the leader knows when it judges a join. */
export interface AdmissionContext {
  readonly members: readonly TrackedMember[];
  readonly founders: readonly Founder[];
  /** The founders that were removed. */
  readonly retired: readonly string[];
  /** Whether the sender's static list is the founders'. */
  readonly sameList: boolean;
  /** Whether the transport carries requests. Without them, its links alone decide who may join. */
  readonly hasRequests: boolean;
  readonly featureLevel: number;
  readonly servedLevel: number;
  readonly electionTimeoutMs: number;
  readonly clientNames: readonly string[];
  /** The leader's name, if it needs `cluster.join` before another member may vote. */
  readonly soleFounder?: string | undefined;
  checkAddress(address: string): void;
}

/** How a join arrived: over a link, which the transport has authenticated, or as a request. */
export type JoinRoute = { readonly link: number } | Pick<TransportCaller, 'credential'>;

/** The answer to a join. Undefined: there is none, and the sender reports the fault or asks another way. */
export type Admission =
  | { readonly edit: ConfEdit }
  | { readonly admitted: TrackedMember }
  | { readonly refusal: string; readonly remedy?: 'wait' | 'renew' }
  | undefined;

type Join = ControlMessageOf<'join'>;

/** A member at another address keeps its name for this many election timeouts of silence. It may only be paused. */
const takeoverTimeouts = 3;

/** Decides on a join. The sender repeats it until the edit is applied, and is then told its id. */
export function admit(join: Join, route: JoinRoute, context: AdmissionContext): Admission {
  const { members, founders, featureLevel, servedLevel } = context;
  const { name, incarnation, supports = 1 } = join;
  const named = members.filter((member) => member.name === name);
  const position = founders.some(({ link }) => link !== undefined) ? undefined : founderLink(founders, name);
  const listed = position !== undefined && context.sameList;
  const unnamed = members.filter(
    (m) => m.incarnation === '' && isUnnamed(m) && m.name !== name && isSameUrl(m.url, join.url),
  );
  const expected = named.length > 0 || (listed && !context.retired.includes(name));
  if ('link' in route && !(listed && route.link === position)) return undefined;
  // The link of a removed founder gives no right to join. The sender also asks with a request, which carries its
  // credentials.
  if ('link' in route && !expected && context.hasRequests) return undefined;
  if (!expected && !listed && unnamed.length === 0 && join.unlisted !== true) return undefined;
  if (incarnation === '' || (context.hasRequests && !mayJoin(route, named, expected)))
    return { refusal: 'a join needs cluster.secret, or members.add and a certificate for the name of the new member' };
  if (supports < featureLevel)
    return { refusal: `the cluster is at feature level ${featureLevel}, your build knows ${supports}` };
  const present = named.find((member) => member.incarnation === incarnation);
  if (present !== undefined) return readmit(present, founders);
  if (featureLevel < servedLevel)
    return {
      refusal: `a join needs feature level ${servedLevel}, and the cluster is at ${featureLevel}`,
      remedy: 'wait',
    };
  return addLearner(join, route, listed ? position : undefined, [...unnamed, ...named], context);
}

/** Whether a member is alive enough that a process at `url` must not take its name or address. */
export function holdsName(member: TrackedMember, url: string, electionTimeoutMs: number): boolean {
  if (member.incarnation === '') return false;
  // Two processes cannot listen at one address, so the silence of the old one needs less confirmation.
  const timeouts = isSameUrl(member.url, url) ? 0.5 : takeoverTimeouts;
  return member.healthy || member.silentMs <= timeouts * electionTimeoutMs;
}

/** A certificate for a host proves only that the sender may replace a member that already ran there. */
function mayJoin(route: JoinRoute, named: readonly TrackedMember[], expected: boolean): boolean {
  if ('link' in route) return true;
  if (route.credential === 'host') return expected && named.every(({ incarnation }) => incarnation !== '');
  return route.credential === 'cluster' || (route.credential === 'name' && expected);
}

/** A member that has caught up has had a log. If it asks to join again, its disk was rolled back to before the join. */
function readmit(member: TrackedMember, founders: readonly Founder[]): Admission {
  const founder = founders.some(({ incarnation }) => incarnation === member.incarnation);
  if (founder || isJoining(member)) return { admitted: member };
  return { refusal: 'this data directory is older than the member that it became', remedy: 'renew' };
}

/**
 * @param position the sender's link, if it is a founder with the founders' list
 * @param previous the members that the sender replaces
 */
function addLearner(
  join: Join,
  route: JoinRoute,
  position: number | undefined,
  previous: readonly TrackedMember[],
  context: AdmissionContext,
): Admission {
  const { name, incarnation } = join;
  const { electionTimeoutMs } = context;
  const last = previous.at(-1);
  const others = context.members.filter((member) => !previous.includes(member));
  const assigned = last === undefined ? assignedBeforeDrop(name, others) : intentOf(last).assigned;
  // The operator's address wins over the sender's, and a certificate for a host cannot move a member away from it.
  const pinned = last?.incarnation === '' || ('credential' in route && route.credential === 'host');
  const url = pinned && last !== undefined ? last.url : (assignedUrl(join, assigned, others) ?? join.url);
  if (previous.some((member) => holdsName(member, join.url, electionTimeoutMs)))
    return { refusal: `a member named '${name}' is running: each process needs its own name`, remedy: 'wait' };
  const holder = holderOfUrl({ name, url }, others);
  if (position === undefined && holder !== undefined && holdsName(holder, '', electionTimeoutMs))
    return { refusal: `'${holder.name}' has the address ${url}: set advertise to this peer's own`, remedy: 'wait' };
  const link = position ?? linkIdOf(name, url);
  const refusal = position === undefined ? whyNotUnlisted({ name, url, link }, others, context) : undefined;
  if (refusal !== undefined) return { refusal };
  const zone = isZone(join.zone) ? join.zone : undefined;
  const wanted = assigned?.wanted ?? (join.learner === true ? 'learner' : undefined);
  if (context.soleFounder !== undefined && mayVote({ wanted }) && !previous.some(isUnnamed))
    return { refusal: needsJoin(context.soleFounder, url) };
  const inherited = last === undefined ? false : last.byOption;
  const byOption = assigned?.wanted === undefined ? true : inherited;
  const intent = { url, advertised: storableUrl(join.url), wanted, byOption };
  const basic = position !== undefined && (wanted ?? zone) === undefined;
  const listed = join.hasList !== false;
  const learner = { id: 0, name, incarnation, link, listed, zone, ...intent, joining: true as const, voter: false };
  // A peer that repeatedly loses its disk before it catches up must leave only one learner behind.
  return { edit: { basic, write: [learner], remove: previous.filter(({ voter }) => !voter).map(({ id }) => id) } };
}

/** The address that an operator has set, unless the sender has moved since, or another member has taken it. */
function assignedUrl(
  join: Join,
  { url, advertised }: Assignment = {},
  others: readonly TrackedMember[],
): string | undefined {
  return advertised === join.url && others.every((member) => member.url !== url) ? url : undefined;
}

function whyNotUnlisted(
  { name, url, link }: { readonly name: string; readonly url: string; readonly link: number },
  others: readonly TrackedMember[],
  context: AdmissionContext,
): string | undefined {
  try {
    checkName('name', name);
  } catch (error) {
    return (error as Error).message;
  }
  const fault = whyBadUrl(url, (address) => context.checkAddress(address));
  if (fault !== undefined) return `the advertised address ${url.slice(0, 100)} ${fault}`;
  return whyNotAdd({ name, link }, others, context.clientNames);
}
