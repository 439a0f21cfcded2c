// The Maintenance service.
import type { PeerStatus } from '@coterie/peer';
import { defaultControl, type Call } from '../call.js';
import { headerOf, type Header, type Int64 } from '../wire/messages.js';
import { etcdError, gatewayError } from '../wire/status.js';
import { memberWithId } from './member-ids.js';

/** The etcd release whose behavior the gateway offers. Kubernetes requests watch progress only from this one on. */
export const etcdVersion = '3.5.13';

/** etcd's file is never empty, and etcdctl 3.6 divides by its size. */
const dbSizeMin = 4096;

const alarmTypes = { NOSPACE: 1, CORRUPT: 2 } as const;
const [getAlarms, deactivateAlarm] = [0, 2];

/** The alarms of this member. Each lasts as long as its cause. */
export function alarmsOf(status: PeerStatus): (keyof typeof alarmTypes)[] {
  const corrupt = status.doubt !== undefined && whySecondCluster(status) === undefined;
  return [...(status.noSpace === undefined ? [] : ['NOSPACE' as const]), ...(corrupt ? ['CORRUPT' as const] : [])];
}

/** Why writes are refused, if the cause is a second cluster. That is no alarm: no data is damaged. */
export function whySecondCluster({ doubt }: PeerStatus): string | undefined {
  return doubt?.fields['reason'] === 'second-cluster' ? doubt.message : undefined;
}

export async function currentHeader(call: Call): Promise<Header> {
  return headerOf(await call.engine.position({ consistency: 'any' }, defaultControl));
}

export async function memberStatus(_request: unknown, call: Call): Promise<object> {
  const { result, position } = await call.engine.roster({ consistency: 'any', poll: false }, defaultControl);
  const { memberId, term } = position;
  const status = call.peer.status();
  const errors = alarmsOf(status).map((alarm) => `memberID:${memberId} alarm:${alarm} `);
  const refusal = whySecondCluster(status);
  if (refusal !== undefined) errors.push(`coterie: ${refusal}`);
  // As with quotas in `status()`, the size is shown only to a client that may read all keys.
  const size = Math.max(dbSizeMin, call.user().rights?.sees('') === false ? 0 : result.liveBytes);
  return {
    header: headerOf(position),
    version: etcdVersion,
    dbSize: size,
    dbSizeInUse: size,
    leader: result.leader,
    raftIndex: result.commitIndex,
    raftTerm: term,
    raftAppliedIndex: result.appliedIndex,
    errors: result.leader === 0 ? [etcdError('noLeader').message, ...errors] : errors,
    isLearner: result.members.some(({ id, voter }) => id === memberId && !voter),
  };
}

export async function alarms(
  request: { readonly action: number; readonly alarm: number },
  call: Call,
): Promise<object> {
  if (request.action !== getAlarms && request.action !== deactivateAlarm)
    throw gatewayError('Unimplemented', 'alarms cannot be raised by hand: each one lasts as long as its cause');
  const header = await currentHeader(call);
  const active = (request.action === getAlarms ? alarmsOf(call.peer.status()) : [])
    .map((name) => ({ memberID: header.member_id, alarm: alarmTypes[name] }))
    .filter(({ alarm }) => request.alarm === 0 || request.alarm === alarm);
  return { header, alarms: active };
}

export async function moveLeader({ targetID }: { readonly targetID: Int64 }, call: Call): Promise<object> {
  const { rights, control } = call.user();
  rights?.checkManage('transfer leadership');
  const { result, position } = await call.engine.roster({ consistency: 'any', poll: false }, defaultControl);
  if (result.leader !== position.memberId) throw etcdError('notLeader');
  const target = memberWithId(result.members, targetID);
  if (target?.voter !== true) throw etcdError('badTransferee');
  await call.peer.transferLeadership({ ...control, to: target.name });
  return {};
}
