import { SeededRandom } from '@coterie/raft/testing';
import {
  burstMax,
  drawCapacities,
  MiB,
  msPerByte,
  putBytes,
  roundBytesMax,
  votersMax,
  type Capacities,
  type Capacity,
  type Outage,
  type ScenarioKind,
} from './draw-capacities.js';

type Draw = (burst: Capacities, random: SeededRandom) => Capacities;

const scenarios: Readonly<Record<ScenarioKind, Draw>> = {
  burst: (burst, random) => ({ ...burst, learners: burst.join ? 0 : drawLearners(burst, random) }),
  'burst with lagBytes': (burst) => ({ ...burst, lagBytes: 256 * 1024 }),
  'steady load': steadyLoad,
  'periodic batches': periodicBatches,
  'blocked event loop': blockedLoop,
  'slow minority': slowMinority,
  'outage in the quorum': (burst, random) => {
    const drawn = anyLoad(burst, random);
    const machines = [...drawn.members.keys()].filter((at) => at > 0 || random.chance(0.5));
    return { ...drawn, outage: drawOutage(random.chance(0.3) ? [0] : machines, random) };
  },
};

export const scenarioKinds = Object.keys(scenarios) as readonly ScenarioKind[];

/** Varies a seed's machines and burst. */
export function drawScenario(seed: number, chosen?: ScenarioKind): Capacities {
  const random = new SeededRandom(Math.imul(seed, 0x85ebca6b) ^ 0x5ce2);
  const kind = chosen ?? random.pick<ScenarioKind>([...scenarioKinds, 'burst', 'burst with lagBytes', 'slow minority']);
  return { ...scenarios[kind](drawCapacities(seed), random), kind };
}

/** The same run with a minority that is like the quorum's slowest member. */
export function withoutSlowMinority(drawn: Capacities): Capacities {
  const { members, minority = [] } = drawn;
  const quorum = members.filter((_, at) => !minority.includes(at));
  const all = (of: keyof Capacity): number[] => quorum.map((member) => member[of]);
  const slowest = {
    linkRate: Math.min(...all('linkRate')),
    roundTripMs: Math.max(...all('roundTripMs')),
    diskRate: Math.min(...all('diskRate')),
    syncMs: Math.max(...all('syncMs')),
  };
  return { ...drawn, members: members.map((each, at) => (minority.includes(at) ? slowest : each)), outage: undefined };
}

const plain = (burst: Capacities): Capacities => ({ ...burst, join: false, backup: false });

function anyLoad(burst: Capacities, random: SeededRandom): Capacities {
  return random.pick<Draw>([plain, steadyLoad, periodicBatches])(burst, random);
}

function drawLearners({ members }: Capacities, random: SeededRandom): number {
  return Math.max(members.length - votersMax, random.chance(0.4) ? random.nextInt(members.length) : 0);
}

/** The burst's values one at a time, at up to half of the slowest machine's speed. */
function steadyLoad(burst: Capacities): Capacities {
  const roundBytes = burst.writers.length * (burst.valueBytes + putBytes);
  const rounds = Math.max(6, Math.min(300, Math.ceil(burst.values / 2)));
  const everyMs = Math.max(2 * roundBytes * msPerByte(burst), 10_000 / rounds);
  return { ...plain(burst), values: 1, rounds, everyMs };
}

/** Each writer's batch fits the window that an idle session keeps, and all together reach the manual's minimum. */
function periodicBatches(burst: Capacities, random: SeededRandom): Capacities {
  const { members, valueBytes } = burst;
  const rounds = 7;
  const writers = burst.writers.slice(-3);
  const allBytes = Math.min(roundBytesMax(burst), burstMax.bytes / members.length / rounds);
  const fitting = Math.floor(Math.min(MiB, allBytes / writers.length) / (valueBytes + putBytes));
  const values = Math.max(1, Math.min(200, fitting));
  const batchMs = writers.length * values * (valueBytes + putBytes) * msPerByte(burst);
  return { ...plain(burst), writers, values, rounds, everyMs: random.pick([2_000, 5_000]) + 2 * batchMs };
}

/** An import on equal members or a solo peer, beside synchronous work in the writer or the leader. */
function blockedLoop(burst: Capacities, random: SeededRandom): Capacities {
  const machine = { ...burst.members[0]!, roundTripMs: 1 };
  const members = Array.from({ length: random.pick([1, 3]) }, () => machine);
  const writer = random.nextInt(members.length + 1);
  const blocked = { machine: random.pick([writer, writer, 0]), sliceMs: random.pick([50, 150, 300, 300]) };
  return { ...plain(burst), members, clients: [machine], writers: [writer], valueBytes: 50_000, values: 100, blocked };
}

/** The learners and the voters beyond a quorum are slower, even below the minimum, or have outages. */
function slowMinority(burst: Capacities, random: SeededRandom): Capacities {
  const count = burst.members.length;
  const learners = count === 2 ? 1 : drawLearners(burst, random);
  const quorum = Math.floor((count - learners) / 2) + 1;
  const minority = [...burst.members.keys()].slice(quorum);
  const writers = [...new Set(burst.writers.map((at) => (minority.includes(at) ? at % quorum : at)))];
  const drawn = anyLoad(withoutSlowMinority({ ...burst, learners, minority, writers }), random);
  if (random.chance(0.5)) return { ...drawn, outage: drawOutage(minority, random) };
  const slower = (machine: Capacity): Capacity =>
    random.pick([
      { ...machine, linkRate: Math.min(machine.linkRate / 4, random.pick([300, 625, 5_000])) },
      { ...machine, diskRate: Math.min(machine.diskRate / 4, 5_000), syncMs: 50 },
    ]);
  return { ...drawn, members: drawn.members.map((each, at) => (minority.includes(at) ? slower(each) : each)) };
}

function drawOutage(machines: readonly number[], random: SeededRandom): Outage {
  return {
    machines,
    part: random.pick(['linkRate', 'diskRate'] as const),
    rate: random.pick([0, 0, 100, 400]),
    afterMs: random.pick([0, 300, 3_000]),
    forMs: random.pick([1_000, 3_500, 12_000]),
  };
}
