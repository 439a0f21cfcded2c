import type { PeerStatus } from '@coterie/peer';
import { describeShortage } from '@coterie/system';
import type { Member, Problem } from '../protocol.js';
import type { Refused } from './refused-releases.js';

const quotaWarningShare = 0.9;

const ofState: Partial<Record<PeerStatus['state'], Problem>> = {
  starting: {
    title: 'This member has not seen a leader since it started',
    remedy: 'Start the other members, and check that they can reach each other.',
  },
  'no-quorum': {
    title: 'No leader',
    remedy:
      'An election takes a few seconds. If this lasts, restart or reconnect a majority of the voters. ' +
      "If their data is lost, stop a surviving member and run 'coterie recover'.",
  },
  removed: { title: 'This member was removed', remedy: 'Open the console of another member.' },
  closed: { title: 'This member is closed', remedy: 'Restart it, or open the console of another member.' },
  failed: { title: 'This member has failed', remedy: 'Its log has the cause. Fix that, then restart the member.' },
};

function refusalProblem({ message, fields }: NonNullable<PeerStatus['doubt']>): Problem {
  return fields['reason'] === 'second-cluster'
    ? { title: 'A second cluster exists, and writes are refused', remedy: `${message}. See docs/operations/backup.md.` }
    : {
        title: 'Members have diverged, and writes are refused',
        remedy: `${message}. See docs/operations/integrity.md.`,
      };
}

/** A cluster of one gets no warning, because it was never meant to survive a failure. */
function quorumProblem(members: readonly Member[]): Problem | undefined {
  const voters = members.filter(({ role }) => role !== 'learner');
  const up = voters.filter(({ healthy }) => healthy).length;
  if (voters.length === 1 || up !== Math.floor(voters.length / 2) + 1) return undefined;
  const first = up < voters.length ? 'Bring the others back' : 'Add a third voter';
  return {
    title: 'No further voter may fail',
    remedy: `${up} of ${voters.length} voters respond, which is just a quorum. ${first} before you restart one.`,
  };
}

/** The problem of instances that refuse a release. */
export function releaseProblem({ namespace, instances, problem, isGray }: Refused): Problem {
  const undo = isGray ? 'Abandon the gray release' : 'Roll back';
  return {
    title: `${instances === 1 ? '1 instance refuses' : `${instances} instances refuse`} a release of '${namespace}'`,
    remedy:
      `${problem}. ${undo} or publish a valid release, under Configuration. ` +
      'Do so before an instance restarts: without a fallbackFile, it may fail to start',
  };
}

/** What needs an operator's attention. @param sees whether the user may learn of a quota on this prefix */
export function problemsOf(
  status: PeerStatus,
  members: readonly Member[],
  sees: (prefix: string) => boolean,
): Problem[] {
  const { state, problems: reported = [], rebuild, catchingUp, doubt, noSpace, quotas } = status;
  const silent = members.filter(({ name, healthy }) => !healthy && !reported.some((each) => each.name === name));
  const full = quotas.filter(({ prefix, bytes, used }) => sees(prefix) && used >= bytes * quotaWarningShare);
  return [
    ofState[state] ?? quorumProblem(members),
    ...reported.map(({ name, reason, message }) => ({
      title: `${name}: ${reason.replaceAll('-', ' ')}`,
      remedy: message,
    })),
    ...silent.map(({ name, joining }) => ({
      title: joining ? `${name} has not joined yet` : `${name} does not respond`,
      remedy: 'Check its process and its network. If it will not return, remove it and add a replacement.',
    })),
    rebuild && {
      title: 'This member is rebuilding its state',
      remedy: `${rebuild.reason.message}. It copies the state of another member, which must stay up.`,
    },
    catchingUp && {
      title: `This member is ${catchingUp.entries} entries behind`,
      remedy: 'It catches up by itself. Until then, this console shows old data.',
    },
    doubt && refusalProblem(doubt),
    noSpace && {
      title: describeShortage(noSpace).begun.replace('the', 'The'),
      remedy: `${noSpace.message}. Free some, or raise the limit; the member retries by itself.`,
    },
    ...full.map(({ prefix, bytes, used }) => ({
      title: `The quota of ${prefix === '' ? 'the store' : `'${prefix}'`} is ${Math.floor((100 * used) / bytes)} % full`,
      remedy: 'Delete keys or raise the quota. Writes that would exceed it are refused.',
    })),
  ].filter((problem) => problem !== undefined);
}
