import { toPlainError } from '@coterie/errors';
import { whyNoSpace } from '@coterie/mvcc/parts';
import type { QuotaUse } from '@coterie/mvcc';
import type { MemberInfo, PeerDiagnostics, PeerRole, PeerStatus, QuotaInfo } from '../api/engine.js';
import type { ClusterView } from '../network/cluster-view.js';
import { catchingUp } from '../replica/catching-up.js';
import type { Replica } from '../replica/replica.js';
import type { Stage } from './stage.js';

/** The result of `diagnostics()`. */
export function diagnosticsOf({ identity, machine, log, proposer }: Replica, scrubRounds: number): PeerDiagnostics {
  return {
    incarnation: identity.incarnation,
    stateHash: machine.stateHash(),
    walSyncs: log.syncCount,
    walBacklogBytes: log.backlogBytes,
    openWrites: proposer.open,
    compactRevision: machine.compactRevision,
    scrubRounds,
    store: { ...machine.storeStatistics },
  };
}

/** Converts a quota to its public form. Prefixes are always set as text. */
function quotaInfo({ prefix, bytes, used, counting }: QuotaUse): QuotaInfo {
  return { prefix: Buffer.from(prefix, 'latin1').toString('utf8'), bytes, used, counting };
}

export function quotaInfos(replica: Replica): readonly QuotaInfo[] {
  return replica.machine.quotas().map(quotaInfo);
}

/** Builds the result of `status()`. */
export function statusOf(name: string, stage: Stage, view: ClusterView): PeerStatus {
  const known = view.problems.shown();
  const problems = known.length === 0 ? {} : { problems: known };
  const { replica } = stage;
  if (replica === undefined) {
    return {
      name,
      state: stage.name === 'rebuilding' ? 'rebuilding' : (stage.name === 'stopped' && stage.state) || 'starting',
      role: 'follower',
      term: 0,
      commitIndex: 0,
      appliedIndex: 0,
      revision: 0,
      members: [],
      ...problems,
      ...(stage.name === 'rebuilding' ? { rebuild: stage.status } : {}),
      featureLevel: 0,
      quotas: [],
    };
  }
  const { node, machine } = replica;
  const core = node.status();
  view.update(core);
  const voters = new Set([...core.conf.voters, ...core.conf.votersOutgoing]);
  const { directory } = view;
  const { members } = directory;
  const leader = members.find((member) => member.id === core.leader)?.name;
  const running = core.leader !== 0 ? 'ready' : view.hadLeader ? 'no-quorum' : 'starting';
  const candidate = core.role === 'candidate' || core.role === 'preCandidate';
  const role: PeerRole =
    core.role === 'leader'
      ? 'leader'
      : core.conf.learners.includes(core.id)
        ? 'learner'
        : candidate
          ? 'candidate'
          : 'follower';
  const noSpace = whyNoSpace(replica);
  const divergence = stage.name === 'running' ? stage.divergence : undefined;
  return {
    name,
    state: (stage.name === 'stopped' && stage.state) || running,
    role,
    ...(leader === undefined ? {} : { leader }),
    term: core.term,
    commitIndex: core.commit,
    appliedIndex: node.appliedIndex,
    revision: machine.revision,
    featureLevel: machine.featureLevel,
    quotas: quotaInfos(replica),
    ...catchingUp(node),
    ...(noSpace === undefined ? {} : { noSpace: toPlainError(noSpace) }),
    ...(divergence === undefined ? {} : { doubt: toPlainError(divergence) }),
    ...problems,
    members: members.map((member): MemberInfo => {
      const progress = core.progress.find((p) => p.id === member.id);
      const self = member.id === core.id;
      const { zone, joining } = member;
      const voter = voters.has(member.id);
      const lag = view.lag(member, core);
      return {
        name: member.name,
        url: directory.urlOf(member),
        voter,
        role: member.id === core.leader ? 'leader' : voter ? 'voter' : 'learner',
        healthy: self || view.healthy(member, core.role === 'leader'),
        ...(progress === undefined || self ? {} : { matchIndex: progress.match }),
        ...(lag === undefined ? {} : { lag }),
        ...(zone === undefined ? {} : { zone }),
        ...(joining === undefined ? {} : { joining }),
      };
    }),
  };
}
