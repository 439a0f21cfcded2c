import { setTimeout as sleep } from 'node:timers/promises';
import type { Mark } from '../load/worker-messages.js';
import { machineMs } from '../machine-ms.js';
import { inFolder, type SuiteOptions } from '../suite.js';
import { mebibytes, statesSince, type Figures } from './figures.js';
import type { Place, StateChange } from './footprint-orders.js';
import { MemberCluster } from './member-cluster.js';
import { loadFor } from './memory-cases.js';
import { startEtcd } from './memory-systems.js';

/** 1 MB of live data, written over and over. */
const cutLoad = { clients: 1_000, keys: 1_000, valueBytes: 1_024, perSecond: 3_000 };
const cutMs = { full: 30_000, quick: 8_000 };
const lookMs = 50;
const settleMs = 2_000;

/** A follower whose wire was cut while others wrote, until it answers as if nothing had been. */
export async function lagging(options: SuiteOptions): Promise<Figures> {
  const { quick, signal } = options;
  return inFolder(options, async (folder) => {
    const cluster = await MemberCluster.of(3, folder, signal);
    const name = cluster.names.at(-1)!;
    const line = await cluster.lineOf(name);
    try {
      await cluster.startAll();
      await cluster.order(name, { do: 'follow' });
      const leader = await cluster.leader();
      const writer = cluster.member(leader);
      await writer.call({ type: 'load', load: cutLoad });
      await sleep(settleMs, undefined, { signal });
      line.cut();
      await cluster.mark(leader);
      await sleep(quick ? cutMs.quick : cutMs.full, undefined, { signal });
      const { puts, ms, rssBytes } = await cluster.mark(leader);
      const indexes = [await place(cluster, name), await place(cluster, leader)] as const;
      await cluster.mark(name);
      const begunMs = machineMs();
      line.mend();
      const answeredMs = await cluster.order<number>(name, { do: 'read' });
      const sentMiB = line.received.map(mebibytes);
      const [own, leaders] = [await cluster.mark(name), await cluster.mark(leader)];
      const states = await cluster.order<readonly StateChange[]>(name, { do: 'states' });
      await writer.call({ type: 'unload' });
      return {
        case: 'lagging',
        system: 'coterie',
        ms: answeredMs - begunMs,
        sentMiB: sumOf(sentMiB),
        stallMs: own.loopStallMs!,
        leaderStallMs: leaders.loopStallMs!,
        leaderMiB: mebibytes(rssBytes),
        leaderPeakMiB: mebibytes(leaders.rssBytes),
        note: [
          `${Math.round((puts * 1000) / ms)} puts a second were made`,
          `values of ${mebibytes((puts + leaders.puts) * cutLoad.valueBytes).toFixed(1)} MiB since the cut`,
          `${sentMiB.length} connections brought it ${large(sentMiB)}`,
          `it lacked ${indexes[1].commitIndex - indexes[0].appliedIndex} entries`,
          `it said ${statesSince(states, begunMs)}`,
        ].join('; '),
      };
    } finally {
      await cluster.close();
      line.close();
    }
  });
}

const sumOf = (values: readonly number[]): number => values.reduce((sum, value) => sum + value, 0);

/** A snapshot has a connection of its own, and so shows. */
function large(sentMiB: readonly number[]): string {
  const shown = sentMiB.filter((mib) => mib >= 1).map((mib) => mib.toFixed(0));
  return shown.length === 0 ? 'less than 1 MiB each' : `${shown.join(' + ')} MiB, and less than 1 each`;
}

const place = (cluster: MemberCluster, name: string): Promise<Place> => cluster.order<Place>(name, { do: 'place' });

/** What was written while a follower's process was gone. */
interface Absence {
  readonly name: string;
  readonly count: number;
  readonly inTurns: boolean;
}

const absences: Readonly<Record<'full' | 'quick', readonly Absence[]>> = {
  full: [
    { name: '3,300 puts', count: 3_300, inTurns: false },
    { name: '60,000 puts', count: 60_000, inTurns: false },
    { name: '100,000 entries', count: 100_000, inTurns: true },
  ],
  quick: [
    { name: '3,300 puts', count: 3_300, inTurns: false },
    { name: '20,000 entries', count: 20_000, inTurns: true },
  ],
};

/** A follower that was closed and comes back, until it has applied what was committed when it was started. */
export async function catchUp(options: SuiteOptions, add: (figures: Figures) => void): Promise<void> {
  const { quick, signal } = options;
  await inFolder(options, async (folder) => {
    const cluster = await MemberCluster.of(3, folder, signal);
    try {
      await cluster.startAll();
      for (const absence of absences[quick ? 'quick' : 'full']) add(await comeBack(cluster, absence, signal));
    } finally {
      await cluster.close();
    }
  });
}

/** The same of etcd, where each put is an entry, until the follower has answered a linearizable read. */
export async function catchUpOfEtcd(options: SuiteOptions, add: (figures: Figures) => void): Promise<void> {
  const { quick, signal } = options;
  await inFolder(options, async (folder) => {
    const running = await startEtcd(folder, signal);
    try {
      for (const { name, count } of absences[quick ? 'quick' : 'full']) {
        const { ms } = await running.restart(async () => {
          await loadFor(running, { clients: 64, keys: 2_000, valueBytes: 12 }, count, signal);
          await running.clients.call({ type: 'unload' });
          await sleep(settleMs, undefined, { signal });
        });
        add({ case: `catch-up, ${name}`, system: 'etcd3', ms });
      }
    } finally {
      await running.close();
    }
  });
}

async function comeBack(cluster: MemberCluster, absence: Absence, signal: AbortSignal): Promise<Figures> {
  const name = await cluster.follower();
  await cluster.stop(name);
  const leader = await cluster.leader();
  const first = await place(cluster, leader);
  await cluster.order(leader, { do: 'put', count: absence.count, inTurns: absence.inTurns });
  await sleep(settleMs, undefined, { signal });
  const { commitIndex } = await place(cluster, leader);
  const before = await cluster.mark(leader);
  const begunMs = machineMs();
  cluster.start(name);
  const applied = cluster.order<number>(name, { do: 'apply', index: commitIndex });
  const marks = await marksUntil(applied, () => cluster.mark(leader));
  const own = await cluster.mark(name);
  const states = await cluster.order<readonly StateChange[]>(name, { do: 'states' });
  return {
    case: `catch-up, ${absence.name}`,
    system: 'coterie',
    ms: (await applied) - begunMs,
    stallMs: own.loopStallMs!,
    leaderStallMs: Math.max(...marks.map(({ loopStallMs }) => loopStallMs!)),
    leaderMiB: mebibytes(before.rssBytes),
    leaderPeakMiB: mebibytes(Math.max(...marks.map(({ rssBytes }) => rssBytes))),
    note: `${commitIndex - first.commitIndex} entries; it said ${statesSince(states, begunMs)}`,
  };
}

/** Looks again and again until something has happened, and once after. */
async function marksUntil(happened: Promise<unknown>, mark: () => Promise<Mark>): Promise<readonly Mark[]> {
  let waiting = true;
  const end = (): void => void (waiting = false);
  happened.then(end, end);
  const marks: Mark[] = [];
  while (waiting) {
    await sleep(lookMs);
    marks.push(await mark());
  }
  await happened;
  return marks;
}
