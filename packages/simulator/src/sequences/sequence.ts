/** `promoted` is etcd's way: members join a sole one with `learner: true`, and are then promoted. */
const beginnings = ['static', 'solo', 'promoted', 'discovery', 'restore'] as const;
/** The steps without a target. */
const additions = ['addVoter', 'addLearnerByOption', 'addLearnerByCall', 'recover'] as const;
const changes = [
  ...(['promote', 'demote', 'remove', 'leave', 'restart', 'replaceDisk'] as const),
  ...(['moveByList', 'moveByCall', 'newName', 'outage', 'restoreOn'] as const),
];
/** `previous` is the member of the previous step, and `follower` any other member that does not lead. */
const targets = ['leader', 'follower', 'previous'] as const;

export type Beginning = (typeof beginnings)[number];
export type Addition = (typeof additions)[number];
export type Change = (typeof changes)[number];
export type Target = (typeof targets)[number];
export type Step = readonly [Addition] | readonly [Change, Target];

/** What the operator does in one run. */
export interface Sequence {
  readonly beginning: Beginning;
  readonly autopilot: boolean;
  readonly steps: readonly Step[];
}

/** With more, the number of sequences is no safe integer. */
export const stepsMax = 9;

const laterSteps: readonly Step[] = [
  ...additions.map((kind) => [kind] as const),
  ...changes.flatMap((kind) => targets.map((target) => [kind, target] as const)),
].filter(([kind, target]) => kind !== 'promote' || target !== 'leader');
/** Every beginning has only voters. */
const firstSteps = laterSteps.filter(([kind, target]) => kind !== 'promote' && target !== 'previous');

export function sequenceCount(steps: number): number {
  return beginnings.length * 2 * firstSteps.length * laterSteps.length ** (steps - 1);
}

const gcd = (a: number, b: number): number => (b === 0 ? a : gcd(b, a % b));

/**
 * Any {@link sequenceCount} consecutive seeds give each sequence once. Fewer give an even sample, because the stride
 * divides the enumeration by the golden ratio.
 */
export function sequenceOf(seed: number, steps: number): Sequence {
  const count = sequenceCount(steps);
  let stride = Math.round((count * (Math.sqrt(5) - 1)) / 2);
  while (gcd(stride, count) > 1) stride++;
  let index = Number((BigInt(seed) * BigInt(stride)) % BigInt(count));
  const take = <T>(choices: readonly T[]): T => {
    const choice = choices[index % choices.length]!;
    index = Math.floor(index / choices.length);
    return choice;
  };
  return {
    beginning: take(beginnings),
    autopilot: take([false, true]),
    steps: Array.from({ length: steps }, (_, at) => take(at === 0 ? firstSteps : laterSteps)),
  };
}

export function describeSequence({ beginning, autopilot, steps }: Sequence): string {
  return `${beginning}${autopilot ? ' with autopilot' : ''}: ${steps.map((step) => step.join(' ')).join(', ')}`;
}
