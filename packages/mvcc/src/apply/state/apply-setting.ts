import {
  type BinaryKey,
  type CommandOutcome,
  type KeyRange,
  replicatedLimits,
  type SettingRequest,
} from '@coterie/kv/commands';
import { decodeCluster } from './cluster-codec.js';
import type { ReplicatedState } from './replicated-state.js';

/** Applies a command that changes a cluster setting. */
export function applySetting(request: SettingRequest, state: ReplicatedState): CommandOutcome {
  const done = { kind: request.kind, revision: state.revision } as const;
  const { quotas, chain } = state;
  switch (request.kind) {
    case 'setQuota': {
      const uncounted = quotas.set(request.prefix, request.bytes);
      if (uncounted === 'full') return { kind: 'refused', code: 'ERR_TOO_MANY_OPS', limit: replicatedLimits.quotas };
      chain.mixNumber(request.bytes);
      chain.mixText(request.prefix);
      // If a quota is set again during its count, the count commands continue from the cursor.
      if (uncounted?.start === request.range.start) count(request.prefix, request.range, state);
      return done;
    }
    case 'removeQuota':
      quotas.remove(request.prefix);
      chain.mixText(request.prefix);
      return done;
    case 'countQuota':
      // A repeated count from the same key, or one for a removed quota, changes nothing.
      if (quotas.counts(request.prefix, request.range.start)) count(request.prefix, request.range, state);
      return done;
    case 'raiseLevel':
      if (request.level > state.featureLevel && includesAllMembers(request.members, state))
        state.raiseLevel(request.level);
      return done;
  }
}

function count(prefix: BinaryKey, range: KeyRange, state: ReplicatedState): void {
  const allowed = replicatedLimits.quotaCountEntries;
  const found = state.scan(range, allowed + 1);
  // One count is far below the limit, so this cannot refuse it.
  state.countVisits(found.length);
  state.quotas.count(prefix, found.slice(0, allowed), found.length <= allowed);
}

/** Whether `members` includes every voter and learner at this entry. A single-process store has none. */
function includesAllMembers(members: readonly number[], state: ReplicatedState): boolean {
  const cluster = decodeCluster(state.cluster);
  if (cluster === undefined) return true;
  const { voters, votersOutgoing, learners, learnersNext } = cluster.conf;
  const present = [...voters, ...votersOutgoing, ...learners, ...learnersNext];
  return present.every((id) => members.includes(id));
}
