import { replicatedLimits } from '@coterie/kv/commands';
import { SeededRandom } from '@coterie/raft/testing';

/** One machine. Rates are in bytes per ms. */
export interface Capacity {
  /** In each direction, shared by all its connections. */
  readonly linkRate: number;
  /** A pair's round trip is the mean of its two machines'. */
  readonly roundTripMs: number;
  readonly diskRate: number;
  readonly syncMs: number;
}

export type ScenarioKind =
  | 'burst'
  | 'burst with lagBytes'
  | 'steady load'
  | 'periodic batches'
  | 'blocked event loop'
  | 'slow minority'
  | 'outage in the quorum';

/** Links or disks that are slower for a while. */
export interface Outage {
  readonly machines: readonly number[];
  readonly part: 'linkRate' | 'diskRate';
  /** 0 is a pause. */
  readonly rate: number;
  /** From the start of the bulk writes. */
  readonly afterMs: number;
  readonly forMs: number;
}

/** The machines and the load of one run. */
export interface Capacities {
  /** Those after the ninth are learners. */
  readonly members: readonly Capacity[];
  readonly clients: readonly Capacity[];
  /** The processes that write the burst, by their position among the members and then the clients. */
  readonly writers: readonly number[];
  readonly valueBytes: number;
  /** The number of values that each writer puts at once. */
  readonly values: number;
  /** The default of a small container, or of a large machine. */
  readonly memoryBytes: number;
  /** Whether the last member joins during the burst, and needs a snapshot. */
  readonly join: boolean;
  /** Whether the first client downloads a backup during the burst. */
  readonly backup: boolean;
  readonly kind?: ScenarioKind;
  /** The members' option. Without it, the first member is made the leader. */
  readonly lagBytes?: number;
  readonly electionTimeoutMs?: number;
  /** How many of the last members are learners. */
  readonly learners?: number;
  /** How often each writer puts its values, and at which interval. Default: once. */
  readonly rounds?: number;
  readonly everyMs?: number;
  /** A process that does synchronous work between all its event-loop iterations. */
  readonly blocked?: { readonly machine: number; readonly sliceMs: number };
  /** Slow members that no quorum needs. The run is compared with one in which they are not slow. */
  readonly minority?: readonly number[];
  readonly outage?: Outage | undefined;
}

export const votersMax = 9;

/** The number of voters that the cluster starts with. */
export function votersOf({ members, join, learners = 0 }: Capacities): number {
  return Math.min(votersMax, members.length - Number(join) - learners);
}

export const MiB: number = 2 ** 20;
/** About what a put takes besides its value. */
export const putBytes = 48;
/** A disk writes each byte to the log, the history and LevelDB, and fills the log with zeros first. */
export const diskCopies = 4;
const diskRateMin = 5_000;
/** What a session may always have in flight. */
const windowBytes = 256 * 1024;

/** A burst lasts for several lease periods, unless its bytes or puts on all members would take too long to simulate. */
export const burstMax: Readonly<Record<'ms' | 'bytes' | 'puts', number>> = {
  ms: 25_000,
  bytes: 90 * MiB,
  puts: 30_000,
};

/** The time in which the slowest link or disk takes the copies of one byte. Two members count as three. */
export function msPerByte({ members, clients }: Pick<Capacities, 'members' | 'clients'>): number {
  return Math.max(
    ...members.flatMap(({ linkRate, diskRate }) => [Math.max(2, members.length - 1) / linkRate, diskCopies / diskRate]),
    ...clients.map(({ linkRate }) => 1 / linkRate),
  );
}

/** One window of each writer. */
function roundBytes({ writers, valueBytes }: Capacities): number {
  return writers.length * Math.max(valueBytes, windowBytes);
}

export function roundMs(drawn: Capacities): number {
  return roundBytes(drawn) * msPerByte(drawn);
}

/** The largest round that the manual allows. A disk needs a reserve, because a round may also wait for a checkpoint. */
export function roundBytesMax(drawn: Capacities): number {
  return Math.min(3_000 / msPerByte(drawn), ...drawn.members.map(({ diskRate }) => 500 * diskRate));
}

/** Draws until the machines reach the manual's minimum for the load. */
export function drawCapacities(seed: number): Capacities {
  const random = new SeededRandom(Math.imul(seed, 0x9e3779b1) ^ 0xca9a);
  for (;;) {
    const drawn = draw(random);
    if (reachesMinimum(drawn) && (!drawn.join || reachesMinimum(whileExporting(drawn)))) return drawn;
  }
}

function reachesMinimum(drawn: Capacities): boolean {
  const disksSuffice = drawn.members.every(({ diskRate }) => diskRate >= diskRateMin);
  return disksSuffice && roundBytes(drawn) <= roundBytesMax(drawn) && drawn.valueBytes * msPerByte(drawn) <= 500;
}

/** A leader writes a snapshot to its disk at full speed, so any member that may lead needs three times the minimum. */
function whileExporting(drawn: Capacities): Capacities {
  const joiner = drawn.members.length - 1;
  const members = drawn.members.map((each, at) => (at === joiner ? each : { ...each, diskRate: each.diskRate / 3 }));
  return { ...drawn, members };
}

function draw(random: SeededRandom): Capacities {
  const count = random.pick([2, 3, 3, 3, 3, 3, 3, 3, 4, 5, 5, 5, 7, 9, 10 + random.nextInt(11)]);
  const [usual, odd] = [drawMachine(random), random.pick([0, 0.3, 1])];
  const machines = (length: number): Capacity[] =>
    Array.from({ length }, () => (random.chance(odd) ? drawMachine(random) : usual));
  const [members, clients] = [machines(count), machines(1 + random.nextInt(random.pick([1, 4, 21 - count])))];
  const join = count > 2 && count <= 5 && random.chance(0.15);
  const able = [...members, ...clients].map((_, at) => at).filter((at) => !join || at !== count - 1);
  const [first, share] = [random.pick(able), random.pick([0, 0.3, 1])];
  const writers = able.filter((at) => at === first || random.chance(share));
  const valueBytes = random.pick([16, 1_000, 10_000, 100_000, 250_000, 500_000, replicatedLimits.valueBytes]);
  const bytes = Math.min(burstMax.ms / msPerByte({ members, clients }), burstMax.bytes / count);
  const values = Math.ceil(Math.min(bytes / (valueBytes + putBytes), burstMax.puts / count) / writers.length);
  const memoryBytes = join || random.chance(0.7) ? 64 * MiB : 512 * MiB;
  return { members, clients, writers, valueBytes, values, memoryBytes, join, backup: random.chance(0.25) };
}

function drawMachine(random: SeededRandom): Capacity {
  // Log-uniform, with more weight near the worst value and on it.
  const from = (worst: number, best: number): number =>
    Number((worst * (best / worst) ** (random.chance(0.1) ? 0 : random.next() ** 1.5)).toPrecision(3));
  return {
    linkRate: from(625, 1_250_000),
    roundTripMs: from(150, 0.2),
    diskRate: from(diskRateMin, 2_000_000),
    syncMs: from(50, 0.1),
  };
}
