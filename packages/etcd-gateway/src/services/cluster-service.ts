// The Cluster service, on the peer's membership calls. etcd addresses members by id, and Coterie by name.
import { createHash } from 'node:crypto';
import { checkServerIdentity } from 'node:tls';
import { gatewayHostOf, refuseSelfAdmission, type RosterMember } from '@coterie/peer/gateway';
import { parseUrl } from '@coterie/system';
import { hasCode } from '@coterie/errors';
import { defaultControl, type Call } from '../call.js';
import { headerOf, type ById, type Header, type Int64 } from '../wire/messages.js';
import { etcdError, gatewayError } from '../wire/status.js';
import { listedId, memberWithId } from './member-ids.js';

interface WithUrls {
  readonly peerURLs: readonly string[];
}

interface MemberList {
  readonly header: Header;
  readonly members: readonly ReturnType<typeof memberOf>[];
}

export async function listMembers(
  { linearizable }: { readonly linearizable: boolean },
  call: Call,
): Promise<MemberList> {
  const consistency = linearizable ? 'linearizable' : 'any';
  const { result, position } = await call.engine.roster({ consistency, poll: true }, defaultControl);
  // As in etcd, the header of a Cluster call has no revision.
  return { header: headerOf(position, 0), members: result.members.map(memberOf) };
}

export async function addMember(request: WithUrls & { readonly isLearner: boolean }, call: Call): Promise<object> {
  call.user().rights?.checkManage('add a member');
  const url = peerUrlOf(request);
  const members = await rosterOf(call);
  if (members.some((member) => isSameUrl(member.url, url))) throw etcdError('peerUrlExists');
  // The request has no name. The member takes its real name when it joins with this URL.
  const name = `unnamed-${createHash('sha256').update(url).digest('hex').slice(0, 8)}`;
  checkAdmission({ name, url }, members, call);
  await call.peer.members.add(name, url, { ...call.user().control, learner: request.isLearner });
  const list = await listMembers({ linearizable: true }, call);
  return { ...list, member: list.members.find(({ peerURLs }) => peerURLs[0] === asHttp(url)) };
}

export async function removeMember({ ID }: ById, call: Call): Promise<MemberList> {
  call.user().rights?.checkManage('remove a member');
  const removed = find(await rosterOf(call), ID);
  // Read first, because a member that removes itself cannot answer afterwards.
  const { header, members } = await listMembers({ linearizable: false }, call);
  await call.peer.members.remove(removed.name, call.user().control).catch((error: unknown) => {
    // etcd has one error for every change that would cost the quorum, which is the only conflict of a removal.
    throw hasCode(error, 'ERR_CONFLICT') ? etcdError('unhealthy') : error;
  });
  return { header, members: members.filter((member) => member.ID !== listedId(removed)) };
}

export async function updateMember(request: ById & WithUrls, call: Call): Promise<MemberList> {
  call.user().rights?.checkManage('update a member');
  const url = peerUrlOf(request);
  const members = await rosterOf(call);
  const { id, name } = find(members, request.ID);
  if (members.some((other) => other.id !== id && isSameUrl(other.url, url))) throw etcdError('peerUrlExists');
  checkAdmission({ name, url }, members, call);
  await call.peer.members.update(name, { url }, call.user().control);
  return listMembers({ linearizable: true }, call);
}

export async function promoteMember({ ID }: ById, call: Call): Promise<MemberList> {
  call.user().rights?.checkManage('promote a member');
  const { name, voter } = find(await rosterOf(call), ID);
  if (voter) throw etcdError('notLearner');
  try {
    await call.engine.promote({ name }, call.user().control);
  } catch (error) {
    // A promotion can pass later if the learner lags or a quorum is missing. A leader of 0.9.0 sends no reason.
    const lags = hasCode(error, 'ERR_CONFLICT') && error.retryable && error.reason !== 'quorum';
    // Tools repeat the call for as long as they receive this error.
    throw lags ? etcdError('learnerNotReady') : error;
  }
  return listMembers({ linearizable: true }, call);
}

function checkAdmission(
  member: Pick<RosterMember, 'name' | 'url'>,
  members: readonly RosterMember[],
  call: Call,
): void {
  const { certificate } = call.connection;
  const peersProveSecret = gatewayHostOf(call.peer).secrets.length > 0;
  if (peersProveSecret || certificate === undefined || call.user().rights === undefined) return;
  refuseSelfAdmission(member, members, (host) => checkServerIdentity(host, certificate) === undefined);
}

async function rosterOf(call: Call): Promise<readonly RosterMember[]> {
  const { result } = await call.engine.roster({ consistency: 'linearizable', poll: false }, defaultControl);
  return result.members;
}

function find(members: readonly RosterMember[], id: Int64): RosterMember {
  const member = memberWithId(members, id);
  if (member === undefined) throw etcdError('memberNotFound');
  return member;
}

function memberOf(member: RosterMember) {
  const { name, url, voter, started, clientUrls } = member;
  // Clients recognize a member that has not started by its empty name.
  const peerURLs = url === '' ? [] : [asHttp(url)];
  return { ID: listedId(member), name: started ? name : '', peerURLs, clientURLs: clientUrls, isLearner: !voter };
}

function asHttp(url: string): string {
  return url.replace(/^ws(s?):/, 'http$1:');
}

function isSameUrl(a: string, b: string): boolean {
  return parseUrl(a)?.href === new URL(b).href;
}

/** An `http://` peer URL means `ws://`, and `https://` means `wss://`. */
function peerUrlOf({ peerURLs }: WithUrls): string {
  if (peerURLs.length > 1) throw gatewayError('InvalidArgument', `a member has one peer URL, not ${peerURLs.length}`);
  const url = peerURLs[0]?.replace(/^http(s?):/, 'ws$1:') ?? '';
  if (!/^wss?:\/\//.test(url) || !parseUrl(url)) throw etcdError('badMemberUrls');
  return url;
}
