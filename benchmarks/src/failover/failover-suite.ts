import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '@coterie/examples/free-ports';
import { Worker } from '../load/worker.js';
import { inFolder, type Suite, type SuiteOptions } from '../suite.js';
import { table } from '../table.js';
import type { FailoverOptions, FailoverRequest } from './failover-process.js';
import type { Pauses } from './pauses.js';

const module = new URL('./failover-process.js', import.meta.url);
const perSecond = 300;
/** After a fault, until all is as before. */
const settleMs = 1_500;
const leaderMsMax = 30_000;

/** Who writes while the fault happens. */
const writers = ['another member', 'connect()'] as const;
type Writer = (typeof writers)[number];

interface Outcome {
  readonly what: string;
  readonly writer: Writer;
  readonly ms: readonly number[];
  readonly done: number;
  readonly failed: Readonly<Record<string, number>>;
}

class Cluster {
  readonly #peers: Readonly<Record<string, string>>;
  readonly #folder: string;
  readonly #electionTimeoutMs: number | undefined;
  readonly #members = new Map<string, Worker>();

  private constructor(peers: Readonly<Record<string, string>>, folder: string, electionTimeoutMs?: number) {
    this.#peers = peers;
    this.#folder = folder;
    this.#electionTimeoutMs = electionTimeoutMs;
  }

  static async start(folder: string, size: number, electionTimeoutMs?: number): Promise<Cluster> {
    const names = Array.from({ length: size }, (_, i) => String.fromCharCode(97 + i));
    const ports = await freePorts(size);
    const peers = Object.fromEntries(names.map((name, i) => [name, `ws://127.0.0.1:${ports[i]!}`]));
    const cluster = new Cluster(peers, folder, electionTimeoutMs);
    await Promise.all(names.map((name) => cluster.open(name)));
    return cluster;
  }

  get names(): readonly string[] {
    return Object.keys(this.#peers);
  }

  async open(name: string): Promise<void> {
    const member = { name, dataDir: path.join(this.#folder, name) };
    const times = this.#electionTimeoutMs === undefined ? {} : { electionTimeoutMs: this.#electionTimeoutMs };
    const options: FailoverOptions = { peers: this.#peers, member: { ...member, ...times } };
    const worker = new Worker(name, module, options);
    this.#members.set(name, worker);
    await worker.opened;
  }

  async client(): Promise<Worker> {
    const options: FailoverOptions = { peers: this.#peers };
    const worker = new Worker('client', module, options);
    await worker.opened;
    return worker;
  }

  member(name: string): Worker {
    return this.#members.get(name)!;
  }

  /** The one that all agree on. */
  async leader(): Promise<string> {
    const until = performance.now() + leaderMsMax;
    while (performance.now() < until) {
      const said = await Promise.all(this.names.map((name) => ask<string>(this.member(name), { type: 'leader' })));
      if (said[0] !== undefined && said.every((name) => name === said[0])) return said[0];
      await sleep(20);
    }
    throw new Error(`no leader within ${leaderMsMax} ms`);
  }

  async close(): Promise<void> {
    await Promise.all([...this.#members.values()].map((member) => member.close()));
  }
}

const ask = <T>(worker: Worker, request: FailoverRequest): Promise<T> => worker.ask<T>(request);

/** What happens to a leader, and what brings it back. */
const faults: Readonly<Record<string, (cluster: Cluster, leader: string) => Promise<void>>> = {
  kill: async (cluster, leader) => {
    cluster.member(leader).signal('SIGKILL');
    await sleep(settleMs);
    await cluster.open(leader);
  },
  stop: async (cluster, leader) => {
    cluster.member(leader).signal('SIGSTOP');
    await sleep(2 * settleMs);
    cluster.member(leader).signal('SIGCONT');
  },
  'hand-over': async (cluster, leader) => {
    await ask(cluster.member(leader), { type: 'hand over' });
  },
};

/** Strikes the leader so often, while one process writes. */
async function strike(
  cluster: Cluster,
  fault: string,
  writer: Writer,
  times: number,
  signal: AbortSignal,
): Promise<Outcome> {
  const ms: number[] = [];
  const failed: Record<string, number> = {};
  let done = 0;
  const client = writer === 'connect()' ? await cluster.client() : undefined;
  try {
    for (let time = 0; time < times; time++) {
      signal.throwIfAborted();
      const leader = await cluster.leader();
      const worker = client ?? cluster.member(cluster.names.find((name) => name !== leader)!);
      await ask(worker, { type: 'write', perSecond });
      await sleep(300);
      await ask(worker, { type: 'told' });
      await faults[fault]!(cluster, leader);
      await sleep(300);
      const told = await ask<Pauses>(worker, { type: 'stop' });
      ms.push(told.longestMs);
      done += told.done;
      for (const [why, count] of Object.entries(told.failed)) failed[why] = (failed[why] ?? 0) + count;
    }
  } finally {
    await client?.close();
  }
  return { what: fault, writer, ms, done, failed };
}

/** Closes and starts one member after the other, or only starts as many processes that do the same work beside them. */
async function roll(cluster: Cluster, restart: boolean, folder: string): Promise<readonly Outcome[]> {
  const client = await cluster.client();
  const [stays] = cluster.names;
  const other = cluster.member(stays!);
  for (const worker of [client, other]) await ask(worker, { type: 'write', perSecond: perSecond / 2 });
  const told: Pauses[] = [];
  for (const name of [...cluster.names.slice(1), stays!]) {
    // Its own turn comes last: then only the client goes on.
    if (name === stays) told.push(await ask<Pauses>(other, { type: 'stop' }));
    if (restart) {
      await cluster.member(name).close();
      await cluster.open(name);
    } else {
      const beside = await Cluster.start(path.join(folder, `beside-${name}`), 1);
      await beside.close();
    }
    await sleep(settleMs);
  }
  told.push(await ask<Pauses>(client, { type: 'stop' }));
  await client.close();
  const what = `${cluster.names.length} members, ${restart ? 'restarted in turn' : 'as much work beside them'}`;
  return told.map(({ longestMs, done, failed }, i) => ({ what, writer: writers[i]!, ms: [longestMs], done, failed }));
}

/** How long nothing is written when members leave, and that no write fails. */
export const failoverSuite: Suite = {
  summary: 'how long nothing is written when the leader dies, hangs or hands over, and while members restart',
  cases: ['kill', 'stop', 'stop-200', 'hand-over', 'rolling'],
  systems: [],
  async run(options: SuiteOptions) {
    const { quick, cases, print, signal } = options;
    const times = quick ? 5 : 30;
    const wanted = (name: string): boolean => cases?.has(name) ?? true;
    const outcomes: Outcome[] = [];
    const add = (some: readonly Outcome[]): void => {
      outcomes.push(...some);
      for (const outcome of some) print(`  ${rowOf(outcome).join(', ')}`);
    };
    for (const name of ['kill', 'stop', 'stop-200', 'hand-over'].filter(wanted)) {
      const [fault = name] = name.split('-200');
      await inFolder(options, async (folder) => {
        const cluster = await Cluster.start(folder, 3, name === 'stop-200' ? 200 : undefined);
        try {
          for (const writer of writers) add([{ ...(await strike(cluster, fault, writer, times, signal)), what: name }]);
        } finally {
          await cluster.close();
        }
      });
    }
    for (const size of wanted('rolling') ? [3, 5] : []) {
      await inFolder(options, async (folder) => {
        const cluster = await Cluster.start(folder, size);
        try {
          for (const restart of [false, true]) add(await roll(cluster, restart, folder));
        } finally {
          await cluster.close();
        }
      });
    }
    print(
      table([
        ['ms without a write', 'written by', 'median', 'longest', 'times', 'done', 'failed'],
        ...outcomes.map(rowOf),
      ]),
    );
    return { rows: [], failover: outcomes };
  },
};

function rowOf({ what, writer, ms, done, failed }: Outcome): readonly string[] {
  const sorted = [...ms].sort((a, b) => a - b);
  const why = Object.entries(failed).map(([code, count]) => `${count} ${code}`);
  return [
    ...[what, writer, sorted[Math.floor(sorted.length / 2)]!.toFixed(0), sorted.at(-1)!.toFixed(0)],
    ...[String(ms.length), String(done), why.length === 0 ? '0' : why.join(' ')],
  ];
}
