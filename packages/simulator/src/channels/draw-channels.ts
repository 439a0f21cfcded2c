import { SeededRandom } from '@coterie/raft/testing';

export const channelScenarios = [
  'faults',
  'calm',
  'unused',
  'thin link',
  'former leader',
  'stopped client',
  'large append',
  'moving client',
  'unknown member',
] as const;

export const channelFaults = [
  'loss',
  'duplication',
  'reordering',
  'partition',
  'one-way cut',
  'slow link',
  'connection reset',
  'pause',
  'kill',
  'power loss',
  'restart',
  'join',
  'removal',
  'change of role',
  'leadership transfer',
] as const;

export type ChannelFault = (typeof channelFaults)[number];

/** The parameters of a run in the channels world. */
export interface ChannelParameters {
  readonly scenario: (typeof channelScenarios)[number];
  readonly voters: number;
  readonly learners: number;
  readonly clients: number;
  readonly roundTripMs: number;
  /** The longest sleep of a handle between two actions. */
  readonly paceMs: number;
  /** Each round has traffic and faults, and ends with a healed cluster and the checks. */
  readonly rounds: number;
  readonly faults: readonly ChannelFault[];
}

/** Draws what `choice` leaves open. */
export function drawChannels(seed: number, choice: Partial<ChannelParameters>): ChannelParameters {
  const random = new SeededRandom(Math.imul(seed, 0x85ebca6b) ^ 0xc4a2);
  const drawn = random.chance(0.5) ? 'faults' : random.pick(channelScenarios);
  const scenario = choice.scenario ?? drawn;
  const hasFaults = scenario === 'faults' || scenario === 'unused';
  const some = channelFaults.filter(() => random.chance(0.5));
  const harmless: ChannelFault[] = scenario === 'calm' ? ['leadership transfer'] : [];
  return {
    scenario,
    voters: random.pick(hasFaults || scenario === 'calm' ? [1, 2, 3, 3, 3, 5] : [3]),
    learners: random.pick([0, 1, 2, 2]),
    clients: 1 + random.nextInt(3),
    roundTripMs: random.pick([0.4, 2, 20]),
    paceMs: random.pick([200, 600, 1_500]),
    rounds: hasFaults ? 5 : scenario === 'calm' ? 3 : 1,
    faults: hasFaults ? [...some, random.pick(channelFaults)] : harmless,
    ...choice,
  };
}
