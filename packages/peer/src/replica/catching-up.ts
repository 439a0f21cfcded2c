import type { RaftNode, RaftNotice } from '@coterie/raft';
import type { PeerStatus } from '../api/engine.js';

/** A healthy member may lag by this many entries after a short pause. */
const keepsUpEntries = 200;
/** The same in bytes: twice what a leader sends without an acknowledgement. */
const keepsUpBytes = 8 * 1024 * 1024;

const abandoned = 'a member may need another snapshot, because it did not catch up';
const warnings = {
  slow: 'writes wait for the slowest member: check its link, disk and CPU, or remove limits.lagBytes',
  throttled:
    'writes are slowed until a member has caught up from its snapshot; a larger limits.heldLogBytes avoids this',
  logLimit: `${abandoned} before the retained log reached its limit: check the member, or raise limits.heldLogBytes`,
  timeLimit: `${abandoned} in time: check the member, or raise limits.snapshotTransferMs`,
} as const;

/** The leader's warning about a member that does not keep up with the writes. */
export function catchUpWarning(
  { action, peer: id, bytesPerSecond }: Extract<RaftNotice, { type: 'catchUp' }>,
  members: readonly { readonly id: number; readonly name: string }[],
): readonly [fields: object, message: string] {
  const member = members.find((each) => each.id === id)?.name;
  if (bytesPerSecond !== undefined) return [{ event: 'slow-member', member, bytesPerSecond }, warnings.slow];
  return [{ event: action === 'throttled' ? 'writes-throttled' : 'catch-up-abandoned', member }, warnings[action]];
}

/** The number of committed entries that a member has yet to apply, if it lags by more than a short pause explains. */
export function catchingUp({ behind, behindBytes }: RaftNode): Pick<PeerStatus, 'catchingUp'> {
  return behind > keepsUpEntries || behindBytes > keepsUpBytes ? { catchingUp: { entries: behind } } : {};
}
