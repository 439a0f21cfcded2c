/** A peer's options, as the operator has written them. Each start reads them again. */
export interface Options {
  /** Empty with `cluster.solo`. */
  advertise: string;
  peers?: Record<string, string>;
  join?: readonly string[];
  discovery?: true;
  learner?: true | undefined;
}

/** What the operator intends for one name. This is the oracle, and shares no code with the product. */
export interface Intent {
  readonly name: string;
  readonly options: Options;
  /** The only address at which the others can reach it. */
  address: string;
  /** Set by `members.add`, `promote` and `demote`. */
  role?: 'voter' | 'learner' | undefined;
  isMember: boolean;
  /** Its cluster comes from a restore or a recovery, where a list of one name does not count as a static list. */
  isRecovered?: true;
  /** Its list is not that of the restored member, so it is no founder of that cluster. */
  hasOtherList?: boolean;
}

/** A member as the cluster reports it. */
export interface Reported {
  readonly name: string;
  readonly url: string;
  readonly voter: boolean;
}

/** The default of autopilot for fewer than seven members. */
const autopilotVoters = 3;

export const mayVote = ({ role, options }: Intent): boolean =>
  (role ?? (options.learner ? 'learner' : 'voter')) === 'voter';

/** Autopilot may take the vote of any other member. */
const isPinned = (member: Intent): boolean =>
  mayVote(member) &&
  (member.role === 'voter' ||
    (member.hasOtherList !== true && Object.keys(member.options.peers ?? {}).length > (member.isRecovered ? 1 : 0)));

/** How a list of members differs from the intent, if it does. */
export function difference(
  intended: readonly Intent[],
  reported: readonly Reported[],
  autopilot: boolean,
): string | undefined {
  const namesOf = (all: readonly { name: string }[]): string => String(all.map(({ name }) => name).sort());
  if (namesOf(reported) !== namesOf(intended)) return `the members are ${namesOf(reported)}, not ${namesOf(intended)}`;
  for (const member of intended) {
    const { name, url, voter } = reported.find((each) => each.name === member.name)!;
    if (url !== member.address) return `the address of ${name} is '${url}', not ${member.address}`;
    if (voter && !mayVote(member)) return `${name} is a voter`;
    if (!voter && (autopilot ? isPinned(member) : mayVote(member))) return `${name} is a learner`;
  }
  const voters = reported.filter(({ voter }) => voter).length;
  if (voters < Math.min(autopilotVoters, intended.filter(mayVote).length)) return `only ${voters} members vote`;
  // Autopilot does not demote the leader.
  const most = Math.max(intended.length < 7 ? autopilotVoters : 5, intended.filter(isPinned).length + 1);
  return autopilot && voters > most ? `${voters} members vote` : undefined;
}
