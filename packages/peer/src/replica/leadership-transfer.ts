import { CoterieError } from '@coterie/errors';
import type { CallControl } from '@coterie/kv';
import type { Clock, NodeId, RaftNode } from '@coterie/raft';
import type { Deadlines } from '@coterie/session';
import type { Member } from '../network/member-record.js';

interface Timing {
  readonly ports: { readonly clock: Clock };
  readonly options: { readonly electionTimeoutMs: number };
}

/** The polling interval during a transfer. */
const pollMs = 5;

/**
 * The newest member with this name. A wiped peer's previous id may still be listed.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
function memberNamed(members: readonly Member[], name: string): NodeId {
  const id = members.findLast((member) => member.name === name)?.id;
  if (id !== undefined) return id;
  const message = `'${name}' is not a member (${members.map((member) => member.name).join(', ')})`;
  throw new CoterieError('ERR_INVALID_ARGUMENT', { message, argument: 'to' });
}

/**
 * Transfers leadership to a voter that has caught up (Raft thesis §3.10). A follower forwards the request to the
 * leader, and repeats it every election timeout in case it was lost.
 *
 * @param to 0 selects the most up-to-date voter
 * @returns a function that stops waiting
 */
function startTransfer(
  node: RaftNode,
  { ports: { clock }, options: { electionTimeoutMs } }: Timing,
  to: NodeId,
  resolve: (value: undefined) => void,
  reject: (error: Error) => void,
): (() => void) | undefined {
  const from = node.leader;
  if (to !== 0 && to === from) {
    resolve(undefined);
    return undefined;
  }
  const asked = node.isLeader;
  if (!node.transferLeadership(to)) {
    const missing = from === 0 ? 'leader to transfer leadership from' : 'such voter to transfer leadership to';
    reject(new CoterieError('ERR_NO_LEADER', { message: `there is no ${missing}` }));
    return undefined;
  }
  let askedMs = clock.now();
  const stop = (): void => clock.clearInterval(timer);
  const timer = clock.setInterval(() => {
    const { leader } = node;
    if (leader !== 0 && (to === 0 ? leader !== from : leader === to)) {
      stop();
      resolve(undefined);
    } else if (asked && node.isLeader && node.status().transferee === 0) {
      stop();
      reject(new CoterieError('ERR_TIMEOUT', { message: 'the voter did not take over within an election timeout' }));
    } else if (asked && leader !== 0 && leader !== from) {
      // Another member than the target won. It stays the leader.
      stop();
      resolve(undefined);
    } else if (!asked && clock.now() - askedMs > electionTimeoutMs) {
      askedMs = clock.now();
      node.transferLeadership(to);
    }
  }, pollMs);
  return stop;
}

/** Implements `transferLeadership()`. @param name default: the most up-to-date voter. @throws CoterieError */
export async function transfer(
  node: RaftNode,
  timing: Timing & { readonly requestTimeoutMs: number },
  members: readonly Member[],
  name: string | undefined,
  deadlines: Deadlines,
  control: CallControl,
): Promise<null> {
  const to = name === undefined ? 0 : memberNamed(members, name);
  if (node.status().conf.learners.includes(to)) {
    const message = `'${name}' is a learner, which cannot lead: promote it first`;
    throw new CoterieError('ERR_NO_LEADER', { message });
  }
  await deadlines.run<undefined>('transferLeadership', control, timing.requestTimeoutMs, (resolve, reject) =>
    startTransfer(node, timing, to, resolve, reject),
  );
  return null;
}

/** Makes one attempt and ignores the result. Its deadline clears the polling timer if no member takes over. */
export async function tryTransfer(
  node: RaftNode,
  timing: Timing,
  deadlines: Deadlines,
  timeoutMs: number,
): Promise<void> {
  await deadlines
    .run<undefined>('the hand-over', {}, timeoutMs, (resolve, reject) =>
      startTransfer(node, timing, 0, resolve, reject),
    )
    .catch(() => undefined);
}
