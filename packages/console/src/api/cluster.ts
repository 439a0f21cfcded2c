import { prefixRange } from '@coterie/kv/commands';
import type { MemberInfo } from '@coterie/peer';
import { wallNow } from '@coterie/system';
import { limits } from '../limits.js';
import type { Member, Problem, Status } from '../protocol.js';
import type { ActionRoutes, Call, ReadRoutes } from './call.js';
import { problemsOf, releaseProblem } from './problems.js';

/** Only the leader knows the lags. A dead leader must not delay the view that reports its death. */
const leaderReportMs = 200;

function statusOf({ peer, recorder }: Call): Status {
  const { name, state, leader, term, revision } = peer.status();
  return { clusterId: recorder.clusterId, name, state, leader, term, revision };
}

function memberOf({ name, url, voter, role, healthy, joining, lag, zone }: MemberInfo): Member {
  return { name, url, role: role ?? (voter ? 'voter' : 'learner'), healthy, joining: joining === true, lag, zone };
}

async function releaseProblems({ refusedReleases, user }: Call): Promise<Problem[]> {
  const visible = (await refusedReleases.list()).filter(({ prefix }) => user.may('read', prefixRange(prefix)));
  return visible.slice(0, limits.pageGroups).map(releaseProblem);
}

export const clusterReads: Pick<ReadRoutes, 'status' | 'cluster'> = {
  status: async (_, call) => statusOf(call),

  async cluster(_, call) {
    const { peer, recorder, user } = call;
    const asking = peer.members.list({ timeoutMs: leaderReportMs }).catch(() => undefined);
    const [listed, roster, refused] = await Promise.all([
      asking,
      recorder.roster(call.engine),
      releaseProblems(call),
      recorder.sample(),
    ]);
    const status = peer.status();
    const sees = (prefix: string): boolean => user.rights?.sees(prefix) !== false;
    const members = (listed ?? status.members).map((member): Member => {
      const { version, liveBytes } = roster.find(({ name }) => name === member.name) ?? {};
      return { ...memberOf(member), version, liveBytes: sees('') ? liveBytes : undefined };
    });
    const problems = [...problemsOf(status, members, sees), ...refused];
    const quotas = status.quotas.filter(({ prefix }) => sees(prefix));
    const { backups, leaders, samples } = recorder;
    return { ...statusOf(call), now: wallNow(), members, quotas, problems, backups, leaders, samples };
  },
};

const changeMember =
  (change: 'promote' | 'demote' | 'remove'): ActionRoutes['promote'] =>
  async (input, { peer, user }) => {
    user.rights?.checkManage('change the membership');
    await peer.members[change](input.text('name'), user.control);
  };

export const clusterActions: Pick<ActionRoutes, 'transfer' | 'promote' | 'demote' | 'remove'> = {
  async transfer(input, { peer, user }) {
    user.rights?.checkManage('transfer leadership');
    await peer.transferLeadership({ ...user.control, to: input.text('name') });
  },
  promote: changeMember('promote'),
  demote: changeMember('demote'),
  remove: changeMember('remove'),
};
