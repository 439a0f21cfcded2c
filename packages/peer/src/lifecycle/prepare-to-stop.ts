import { closeSession } from '@coterie/mvcc/parts';
import type { Clock } from '@coterie/raft';
import type { Deadlines } from '@coterie/session';
import type { Retirement } from '../autopilot/retirement.js';
import type { PeerStorage } from '../data-dir/storage.js';
import { tryTransfer } from '../replica/leadership-transfer.js';
import type { Replica } from '../replica/replica.js';

/** The parts of the peer that {@link prepareToStop} uses. */
interface StopParts {
  readonly storage: Pick<PeerStorage, 'leaving'>;
  readonly ports: { readonly clock: Clock };
  readonly options: { readonly electionTimeoutMs: number };
}

/** The polling interval of these steps. */
const pollMs = 5;

/**
 * Gives autopilot time to pass this member's vote on.
 *
 * @returns the time spent, at most `timeoutMs`
 */
export async function retire(
  retirement: Retirement,
  { storage, ports: { clock } }: StopParts,
  deadlines: Deadlines,
  timeoutMs: number,
): Promise<number> {
  storage.leaving();
  const begunMs = clock.now();
  if (!retirement.poll())
    await deadlines.until('the retirement', {}, timeoutMs, pollMs, () => retirement.poll()).catch(() => undefined);
  return Math.min(timeoutMs, clock.now() - begunMs);
}

/**
 * The first steps of a graceful close: announces the release of the data directory, ends this peer's session in the
 * log, and transfers leadership. Without a leader or a quorum, the session's end is awaited for at most an election
 * timeout.
 *
 * @param replica undefined if the peer is not serving
 * @param timeoutMs the limit for all steps together
 */
export async function prepareToStop(
  replica: Replica | undefined,
  parts: StopParts,
  deadlines: Deadlines,
  timeoutMs: number,
): Promise<void> {
  parts.storage.leaving();
  if (replica === undefined) return;
  const { node, proposer, queue } = replica;
  const { clock } = parts.ports;
  queue.flush(proposer);
  const begunMs = clock.now();
  const ms = Math.min(timeoutMs / 2, parts.options.electionTimeoutMs);
  const waitFor = async (done: () => boolean): Promise<void> => {
    const leftMs = Math.max(1, ms - (clock.now() - begunMs));
    await deadlines
      .until('the end of the session', {}, leftMs, pollMs, () => done() || node.leader === 0)
      .catch(() => undefined);
  };
  // The session's end would refuse the writes that still wait for capacity.
  if (queue.size > 0) await waitFor(() => queue.size === 0);
  let ended = (): boolean => false;
  void closeSession(replica).then((isEnded) => (ended = isEnded));
  await waitFor(() => ended());
  // A timeout of 0 would mean no limit.
  if (node.isLeader) await tryTransfer(node, parts, deadlines, Math.max(1, timeoutMs - (clock.now() - begunMs)));
}
