import type { RaftNode } from '@coterie/raft';
import type { PeerStatus } from '../api/engine.js';

/** A healthy member may lag by this many entries after a short pause. */
const keepsUpEntries = 200;
/** The same in bytes: twice what a leader sends without an acknowledgement. */
const keepsUpBytes = 8 * 1024 * 1024;

/** The number of committed entries that a member has yet to apply, if it lags by more than a short pause explains. */
export function catchingUp({ behind, behindBytes }: RaftNode): Pick<PeerStatus, 'catchingUp'> {
  return behind > keepsUpEntries || behindBytes > keepsUpBytes ? { catchingUp: { entries: behind } } : {};
}
