import type { Client } from '@coterie/client';
import { CoterieError, hasCode, invalid } from '@coterie/errors';
import type { MemberInfo, PeerStatus } from '@coterie/peer';
import { monotonicNow, pause } from '@coterie/system';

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
  readonly status: PeerStatus;
  /** Whether the leader measured the lags during this call. */
  readonly fresh: boolean;
}

interface Count {
  /** The other voters that have stored the probe. */
  readonly remaining: readonly MemberInfo[];
  /** Set if they are too few. */
  readonly reason?: string;
}

const quorumOf = ({ voters }: View): number => Math.floor(voters.length / 2) + 1;

/**
 * Checks that the cluster keeps its quorum without a member.
 *
 * `healthy` is not enough, because a member that has just crashed still has it. So this commits a probe, a log entry
 * without effect. A voter that stores it is running, reaches the leader, can write to its disk and has all earlier
 * entries.
 *
 * The probe shows only the leader's links. If the leader is to stop, the others also need links among themselves.
 *
 * @param reportsOf returns the statuses of those voters that it can ask
 * @returns the reason against stopping it, if there is one
 * @throws CoterieError ERR_INVALID_ARGUMENT for an unknown name; as a write if the cluster is unavailable
 */
export async function whyNotStop(
  client: Client,
  name: string,
  reportsOf: (voters: readonly MemberInfo[]) => Promise<readonly PeerStatus[]>,
): Promise<string | undefined> {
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
      const { remaining, reason } = countVoters(name, view, probeIndex, commitIndex);
      if (reason === undefined && polls >= pollsMin)
        return name === view.status.leader ? whyNoElection(view, remaining, await reportsOf(remaining)) : undefined;
      if (polls === pollsMax) return reason;
      await pause(pollMs);
    }
  }
  throw new CoterieError('ERR_NO_LEADER', { message: 'the leader or the voters keep changing' });
}

async function viewOf(client: Client): Promise<View> {
  const askedMs = monotonicNow();
  const voters = (await client.members.list()).filter(({ voter }) => voter);
  const fresh = monotonicNow() - askedMs < freshListMs;
  const status = (await client.status()) as unknown as PeerStatus;
  return { voters, status, fresh };
}

function leadershipOf({ status, voters }: View): string {
  return [status.name, status.term, status.leader, ...voters.map(({ name }) => name)].join();
}

/** Attaching goes through the log, changes no revision, and needs neither a role nor free quota. */
async function commitProbe(client: Client): Promise<void> {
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
function countVoters(name: string, view: View, probeIndex: number, commitIndex: number): Count {
  const faultOf = ({ role, healthy, matchIndex, lag }: MemberInfo): string | undefined => {
    if (!healthy) return 'does not respond';
    if (role === 'leader') return undefined;
    const stored = matchIndex ?? (view.fresh && lag !== undefined ? commitIndex - lag : undefined);
    if (stored === undefined) return "has an unknown lag (pass the leader's address in --urls)";
    return stored < probeIndex ? 'has not caught up' : undefined;
  };
  const others = view.voters.filter((voter) => voter.name !== name);
  const faults = others.filter(faultOf).map((voter) => `'${voter.name}' ${faultOf(voter)!}`);
  const remaining = others.filter((voter) => faultOf(voter) === undefined);
  if (remaining.length >= quorumOf(view)) return { remaining };
  const count = `${remaining.length} of ${view.voters.length} voters would remain, and a quorum is ${quorumOf(view)}`;
  return { remaining, reason: [count, ...faults].join('; ') };
}

/**
 * Looks for a group in which each voter reaches a quorum. The one with the newest log in it can win an election. One
 * well-connected voter is not enough, because its log may be the oldest. A link counts unless one end reports a fault.
 */
function whyNoElection(
  view: View,
  remaining: readonly MemberInfo[],
  reports: readonly PeerStatus[],
): string | undefined {
  const misses = (from: string, to: string): boolean =>
    reports.some(({ name, members }) => name === from && members.some((each) => each.name === to && !each.healthy));
  const names = remaining.map(({ name }) => name);
  let group = names;
  const reachesQuorum = (from: string): boolean =>
    group.filter((to) => !misses(from, to) && !misses(to, from)).length >= quorumOf(view);
  while (!group.every(reachesQuorum)) group = group.filter(reachesQuorum);
  if (group.length > 0) return undefined;
  const faultsOf = (from: string): string[] =>
    names.filter((to) => misses(from, to)).map((to) => `'${from}' cannot reach '${to}'`);
  return ['the other voters may fail to elect a leader', ...names.flatMap(faultsOf)].join('; ');
}
