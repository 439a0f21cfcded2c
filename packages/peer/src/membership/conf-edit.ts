import { invariant } from '@coterie/errors';
import type { ConfChange, CoreStatus, NodeId } from '@coterie/raft';
import type { Founder } from '../data-dir/identity.js';
import { founderLink } from '../network/link-table.js';
import { intentOf } from '../network/member-intent.js';
import { encodeMember, type Member } from '../network/member-record.js';
import { removalsOf, wasRemoved, withDrop, withRemoval, type Removals } from '../network/removals.js';
import { isJoining } from './member-states.js';
import type { MemberState } from './membership-policy.js';

/** One membership change, which becomes one log entry. */
export interface ConfEdit {
  /** Members whose role or record changes. Id 0 adds a member. */
  readonly write?: readonly (Member & { readonly voter: boolean })[];
  readonly remove?: readonly NodeId[];
  /** The name whose removal is permanent. */
  readonly retire?: string;
  /** The format of feature levels 1 to 4 can express this change. */
  readonly basic?: boolean;
}

/** The leader's state when it proposes an edit. */
export interface EditContext {
  readonly status: CoreStatus;
  readonly members: readonly MemberState[];
  readonly founders: readonly Founder[];
  /** The version of the applied configuration. */
  readonly version: number;
  /** The leader's own address, if its record has another. */
  readonly movedTo: string | undefined;
  /** Whether the leader's options have a static list. Default true. */
  readonly hasList?: boolean;
}

/** The arguments of `RaftNode.changeMembership`. */
export interface EncodedEdit {
  readonly change: ConfChange;
  readonly records: readonly (Uint8Array | undefined)[];
}

/**
 * Encodes an edit. A cluster that only moves or replaces founders keeps the basic format.
 *
 * Every other edit rewrites the record of one remaining voter, normally the leader. That record then has the highest
 * `rev`, which is the configuration's version, and the current removals.
 */
export function encodeEdit(edit: ConfEdit, context: EditContext): EncodedEdit {
  const { write = [], remove = [] } = edit;
  const basic = edit.basic === true && context.version === 0;
  const written = basic ? write : withCarrier(edit, context);
  if (!basic) checkEdit({ ...edit, write: written }, context.members);
  const steps: ConfChange['steps'] = [
    ...written.map(({ id, voter }) => ({ op: voter ? ('addVoter' as const) : ('addLearner' as const), id })),
    ...remove.map((id) => ({ op: 'remove' as const, id })),
  ];
  const isRecorded = ({ id, url }: Member): boolean => context.members.some((m) => m.id === id && m.url === url);
  const records = written.map((member) => (basic && isRecorded(member) ? undefined : encodeMember(member)));
  return { change: { transition: 'auto', steps }, records };
}

/** The rules on which `ready()` and the return of a missing member rely. `write` has the records as they are stored. */
function checkEdit({ write = [], remove = [], retire }: ConfEdit, members: readonly MemberState[]): void {
  for (const member of write) {
    const { id, name } = member;
    const joined = members.some((past) => past.id === id && isJoining(past)) && !isJoining(member);
    const previous = members.find((each) => each.name === name && each.id < id && !remove.includes(each.id))?.id;
    invariant(!joined || previous === undefined, 'a join ends with the previous id of its name', { id, previous });
  }
  const removals = write.find((member) => member.removals !== undefined)?.removals;
  for (const { id, name } of members)
    if (removals !== undefined && remove.includes(id))
      invariant(wasRemoved(removals, name, id) === (name === retire), 'only a requested removal is final', { id });
}

function withCarrier(
  { write = [], remove = [], retire }: ConfEdit,
  context: EditContext,
): NonNullable<ConfEdit['write']> {
  const { status, members, founders, movedTo, hasList = true } = context;
  const rev = status.lastIndex + 1;
  const listed = founders.filter(({ link }) => link === undefined).map(({ name }) => name);
  const past = removalsOf(members);
  const gone = members.filter(({ id }) => remove.includes(id));
  const drop = (all: Removals, member: Member): Removals => withDrop(all, member, intentOf(member).remembered, listed);
  const removals = retire === undefined ? gone.reduce(drop, past) : withRemoval(past, retire, rev, listed);
  const after = members
    .filter(({ id }) => !remove.includes(id))
    .map((member) => write.find(({ id }) => id === member.id) ?? member);
  const voters = after.filter(({ voter }) => voter);
  const carrier = voters.find(({ id }) => id === status.id) ?? voters[0];
  // No outdated copy of a role may remain: after a forced recovery, the survivor's record is the only one.
  const names = [...after, ...write].map(({ name }) => name);
  const dropped = removals.dropped?.map((each) => (names.includes(each[0]) ? ([each[0], each[1]] as const) : each));
  const holders = after.filter((member) => member === carrier || member.removals?.dropped?.some((each) => each[2]));
  return [...new Set([...write, ...holders])].map((member) => {
    const first = founderLink(founders, member.name);
    const link = member.link ?? first;
    const founder = listed.includes(member.name) && link === first;
    const stillListed = member.id === status.id ? hasList : member.listed !== false;
    // A forced recovery makes a learner the voter without rewriting its record. Its option must not undo that.
    const wanted = member.wanted === 'demoted' ? undefined : member.wanted && 'voter';
    return {
      ...member,
      rev,
      link,
      listed: founder ? stillListed : undefined,
      ...(member.voter && { wanted, leaving: undefined, returning: undefined }),
      url: member.id === status.id && !write.includes(member) ? (movedTo ?? member.url) : member.url,
      removals: member === carrier ? { ...removals, dropped } : undefined,
    };
  });
}
