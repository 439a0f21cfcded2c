import { intentOf, mayVote } from '../network/member-intent.js';
import type { AutopilotSettings } from '../options/autopilot-options.js';
import { votersMax } from '../options/value-checks.js';
import { responds, type Observed, type Step } from './observed.js';
import { keepsQuorum } from './quorum-guard.js';

/** From this many members on, the default number of voters is 5. */
const largeCluster = 7;

const stays = (member: Observed): boolean => responds(member) && !member.closing;
const alwaysVotes = (member: Observed): boolean => intentOf(member).votes === 'always';
const isCandidate = (member: Observed): boolean => !member.voter && mayVote(member) && member.caughtUp && stays(member);

/** The most urgent step that is safe now, or undefined if there is none. */
export function plan(members: readonly Observed[], settings: AutopilotSettings): Step | undefined {
  for (const step of steps(members, settings)) if (keepsQuorum(members, step)) return step;
  return undefined;
}

/** Whether a voter that shuts down can give up its vote: to a learner, or because enough voters remain. */
export function canRetire(members: readonly Observed[], { minVoters }: AutopilotSettings): boolean {
  return members.some(isCandidate) || members.filter(({ voter }) => voter).length > minVoters;
}

/** The useful steps, most urgent first. */
function* steps(members: readonly Observed[], settings: AutopilotSettings): Generator<Step> {
  const voters = members.filter(({ voter }) => voter);
  const unlisted = voters.filter(({ listed }) => listed !== true);
  const candidates = members.filter(isCandidate);
  const next = bestCandidate(candidates, voters);
  // A standby member is kept for the voter that does not respond. With any other vote, it would be ready too early.
  const free = bestCandidate(
    candidates.filter((member) => member.standby !== true),
    voters,
  );
  // Growth counts responding members, and shrinking all but dead ones, so a restart of one in seven changes nothing.
  const least = wantedVoters(members.filter(stays).length, settings);
  const most = wantedVoters(members.filter(({ condition }) => condition !== 'dead').length, settings);

  // A notice may be from before a restart. Passing that vote on would leave two voters, although all members are ready.
  if (free !== undefined && voters.length === 2 && settings.minVoters > 2)
    yield { reason: 'too few voters', promote: [free.id] };
  // Voters that are gone come first, because each such step raises the fault tolerance. The leader comes last.
  const urgency = (member: Observed): number => Number(responds(member)) + Number(member.leader);
  const going = unlisted.filter(({ condition, closing }) => closing || condition === 'dead');
  for (const { id, condition } of going.toSorted((a, b) => urgency(a) - urgency(b))) {
    const retire: Step = condition === 'dead' ? { reason: 'dead', remove: [id] } : { reason: 'closing', demote: [id] };
    const taker = condition === 'dead' || condition === 'silent' ? next : free;
    if (taker !== undefined && voters.length <= most) yield { ...retire, promote: [taker.id] };
    else if (voters.length > settings.minVoters) yield retire;
  }
  // An operator who replaces machines takes the next one down once the new member is ready, long before `deadAfterMs`.
  const standby = candidates.some((member) => member.standby);
  const absent = voters.filter((member) => member.absent).toSorted((a, b) => (b.silentMs ?? 0) - (a.silentMs ?? 0))[0];
  const successor = bestCandidate(
    candidates.filter((member) => member.standby === true || (member.condition === 'stable' && !member.awaited)),
    voters.filter((member) => member !== absent),
  );
  if (standby && absent !== undefined && successor !== undefined)
    yield { reason: 'silent', promote: [successor.id], demote: [absent.id] };
  const pinned = candidates.find((member) => alwaysVotes(member) && (member.listed === true || !member.standby));
  if (pinned !== undefined && voters.length < votersMax)
    yield { reason: pinned.listed === true ? 'listed' : 'promoted', promote: [pinned.id] };
  if (free !== undefined && voters.length < least) yield { reason: 'too few voters', promote: [free.id] };

  const dead = members.filter(isDeadLearner);
  if (dead.length > 0) yield { reason: 'dead', remove: dead.map(({ id }) => id) };

  // The remaining steps retire a healthy voter, so they wait until every voter is stable and the others keep up.
  if (!voters.every(({ condition, closing }) => condition === 'stable' && !closing)) return;
  const spare = voters.filter((member) => !alwaysVotes(member) && !member.leader);
  const crowded = spare.toSorted((a, b) => inZone(voters, b) - inZone(voters, a) || b.id - a.id)[0];
  if (crowded === undefined || voters.some((member) => member !== crowded && !member.caughtUp)) return;
  if (voters.length > most) yield { reason: 'too many voters', demote: [crowded.id] };
  else if (next?.condition === 'stable' && inZone(voters, next) + 1 < inZone(voters, crowded))
    yield { reason: 'zones', promote: [next.id], demote: [crowded.id] };
}

/** A joining member is silent until it learns of its admission, and has the join timeout instead. */
function isDeadLearner(member: Observed): boolean {
  return !member.voter && member.condition === 'dead' && !intentOf(member).isKept && member.joining !== true;
}

function wantedVoters(members: number, { voters, minVoters }: AutopilotSettings): number {
  return voters ?? Math.max(minVoters, members >= largeCluster ? 5 : 3);
}

/** Prefers the zone with the fewest voters that stay, then a stable member, then the oldest. */
function bestCandidate(candidates: readonly Observed[], voters: readonly Observed[]): Observed | undefined {
  const staying = voters.filter(({ condition, closing }) => condition !== 'dead' && !closing);
  return candidates.toSorted(
    (a, b) =>
      inZone(staying, a) - inZone(staying, b) ||
      Number(b.condition === 'stable') - Number(a.condition === 'stable') ||
      a.id - b.id,
  )[0];
}

/** How many of `voters` are in the member's zone. Members without a zone share one. */
function inZone(voters: readonly Observed[], { zone }: Observed): number {
  return voters.filter((voter) => voter.zone === zone).length;
}
