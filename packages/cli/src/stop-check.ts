import type { ClusterClient } from '@coterie/client';
import { CoterieError, hasCode, invalid } from '@coterie/errors';
import { featureLevels } from '@coterie/kv/commands';
import type { MemberInfo } from '@coterie/peer';
import { monotonicNow, pause } from '@coterie/system';
import type { Status } from './quorum.js';

/** The voters get this many pauses, 2 s in all, to acknowledge the probe. */
const pollsMax = 20;
const pollMs = 100;
/**
 * Followers commit the probe even if the leader's own disk hangs, and no member reports that. Such a leader steps down
 * after an election timeout, so a yes waits for longer than the default one.
 */
const pollsMin = 15;
/** A check starts again if the leader, the voters or the responding member change. */
const attemptsMax = 3;
/** A follower waits 500 ms for the leader's report, and then lists old lags. So only a faster list is evidence. */
const freshListMs = 450;
/** Above the ids that a store assigns, and below those of named clients. If it exists, attaching does no harm. */
const unusedLease = 2 ** 52 - 1;

interface View {
  readonly voters: readonly MemberInfo[];
  /** Read after the list, which brings it up to date. */
  readonly status: Status;
  /** Whether the leader measured the lags during this call. */
  readonly fresh: boolean;
}

/**
 * Checks that the cluster keeps its quorum without a member.
 *
 * `healthy` is not enough, because a member that has just crashed still has it. So this commits a probe, a log entry
 * without effect. A voter that stores it is running, reaches the leader, can write to its disk and has all earlier
 * entries. That needs nothing of the members that earlier releases lack.
 *
 * @returns the reason against stopping it, if there is one
 * @throws CoterieError ERR_INVALID_ARGUMENT for an unknown name; as a write if the cluster is unavailable
 */
export async function whyNotStop(client: ClusterClient, name: string): Promise<string | undefined> {
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const before = await viewOf(client);
    await commitProbe(client);
    let view = await viewOf(client);
    const names = view.status.members.map((member) => member.name);
    if (!names.includes(name)) throw invalid('NAME', `must be a member (${names.join(', ')}), not '${name}'`);
    const probeIndex = view.status.commitIndex;
    for (let polls = 0; ; polls++) {
      const { commitIndex } = view.status;
      view = await viewOf(client);
      // This also covers a joint configuration, which lists the voters of both halves, and ends within `pollsMin`.
      if (leadershipOf(view) !== leadershipOf(before)) break;
      const reason = whyNoMajority(name, view, probeIndex, commitIndex);
      if ((reason === undefined && polls >= pollsMin) || polls === pollsMax) return reason;
      await pause(pollMs);
    }
  }
  throw new CoterieError('ERR_NO_LEADER', { message: 'the leader or the voters keep changing' });
}

async function viewOf(client: ClusterClient): Promise<View> {
  const askedMs = monotonicNow();
  const voters = (await client.members.list()).filter(({ voter }) => voter);
  const fast = monotonicNow() - askedMs < freshListMs;
  const status = (await client.status()) as unknown as Status;
  return { voters, status, fresh: fast && status.featureLevel >= featureLevels.membership };
}

function leadershipOf({ status, voters }: View): string {
  return [status.name, status.term, status.leader, ...voters.map(({ name }) => name)].join();
}

/** Attaching goes through the log, changes no revision, and needs neither a role nor free quota. */
async function commitProbe(client: ClusterClient): Promise<void> {
  try {
    await client.attachLease(unusedLease);
  } catch (error) {
    // Unlike a real write, the probe can be repeated whatever became of it.
    if (error instanceof CoterieError && error.outcome === 'unknown')
      throw new CoterieError('ERR_NO_LEADER', { message: 'the cluster commits no writes', cause: error });
    if (!hasCode(error, 'ERR_LEASE_NOT_FOUND')) throw error;
  }
}

/** @param commitIndex from before the view, so at most the index from which the leader counted the lags */
function whyNoMajority(name: string, view: View, probeIndex: number, commitIndex: number): string | undefined {
  const faultOf = ({ role, healthy, matchIndex, lag }: MemberInfo): string | undefined => {
    if (!healthy) return 'does not respond';
    if (role === 'leader') return undefined;
    const stored = matchIndex ?? (view.fresh && lag !== undefined ? commitIndex - lag : undefined);
    if (stored === undefined) return "has an unknown lag (pass the leader's address in --urls)";
    return stored < probeIndex ? 'has not caught up' : undefined;
  };
  const others = view.voters.filter((voter) => voter.name !== name);
  const faults = others.filter(faultOf).map((voter) => `'${voter.name}' ${faultOf(voter)!}`);
  const remaining = others.length - faults.length;
  const quorum = Math.floor(view.voters.length / 2) + 1;
  if (remaining >= quorum) return undefined;
  return [`${remaining} of ${view.voters.length} voters would remain, and a quorum is ${quorum}`, ...faults].join('; ');
}
