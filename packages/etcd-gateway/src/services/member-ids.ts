/*
 * A member receives its Raft id when it first starts, but etcd's tools keep the id that `MemberAdd` returned and use it
 * afterwards, through any member. So that id is derived from the peer URL, which the member keeps when it starts.
 */
import { createHash } from 'node:crypto';
import type { RosterMember } from '@coterie/peer/gateway';
import { parseUrl } from '@coterie/system';
import { numberOf, type Int64 } from '../wire/messages.js';

/** Above every Raft id, and a safe integer. */
function idOfUrl(url: string): number {
  const normal = parseUrl(url)?.href ?? url;
  return 2 ** 48 + createHash('sha256').update(normal).digest().readUIntBE(0, 6);
}

/** The id in the member list. */
export function listedId({ id, url, started }: RosterMember): number {
  return started || url === '' ? id : idOfUrl(url);
}

/** Finds a member by its listed id, or by the id that `MemberAdd` returned for it. */
export function memberWithId(members: readonly RosterMember[], id: Int64): RosterMember | undefined {
  const wanted = numberOf(id);
  // Changes go by name, which means the newest id. The id of a wiped disk is listed until its successor votes.
  return members
    .filter((member) => !members.some((other) => other.name === member.name && other.id > member.id))
    .find((member) => member.id === wanted || idOfUrl(member.url) === wanted);
}
