import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePorts } from '@coterie/examples/free-ports';
import { startWorkers, Worker } from '../load/worker.js';
import { median } from '../row.js';
import { inFolder, type Suite, type SuiteOptions } from '../suite.js';
import { table } from '../table.js';
import type { MemberOptions, Puts, Requests } from './eventloop-process.js';

const program = new URL('./eventloop-process.js', import.meta.url);
const modes = ['same thread', 'thread'] as const;
type Mode = (typeof modes)[number];
const roles = ['leader', 'follower'] as const;
type Role = (typeof roles)[number];

/** Puts per second of each other member during a block. */
const backgroundRate = 100;
/** Puts per second while an application idles. */
const busyRate = 3_000;
/** The load starts this long before a measurement, and ends this long after it. */
const marginMs = 1_000;

function ask<T extends keyof Requests>(
  member: Worker,
  type: T,
  ...fields: Parameters<Requests[T]>
): Promise<Awaited<ReturnType<Requests[T]>>> {
  return member.ask({ type, ...fields[0] });
}

/** Runs `measure` on three new members. */
function withCluster<T>(options: SuiteOptions, mode: Mode, measure: (members: readonly Worker[]) => Promise<T>) {
  options.signal.throwIfAborted();
  return inFolder(options, async (folder) => {
    const names = ['a', 'b', 'c'];
    const ports = await freePorts(names.length);
    const peers = Object.fromEntries(names.map((name, i) => [name, `ws://127.0.0.1:${ports[i]!}`]));
    const start = (name: string): Worker => {
      const member: MemberOptions = { name, dataDir: path.join(folder, name), peers, thread: mode === 'thread' };
      return new Worker(name, program, member);
    };
    const members = await startWorkers(names.map(start));
    try {
      return await measure(members);
    } finally {
      await Promise.all(members.map((member) => member.close()));
    }
  });
}

/** The current term, and the members with the leader first. */
async function standing(members: readonly Worker[]): Promise<{ term: number; ordered: [Worker, Worker, Worker] }> {
  const views = await Promise.all(members.map((member) => ask(member, 'leader')));
  const { leader, term } = views.reduce((newest, view) => (view.term > newest.term ? view : newest));
  const ordered = members.toSorted((a, b) => Number(b.name === leader) - Number(a.name === leader));
  return { term, ordered: ordered as [Worker, Worker, Worker] };
}

/** Blocks one application while it holds a lock. The other two write, and one of them waits for the lock. */
async function block(members: readonly Worker[], mode: Mode, role: Role, ms: number) {
  const { term, ordered } = await standing(members);
  const blocked = ordered[role === 'leader' ? 0 : 1];
  const others = ordered.filter((member) => member !== blocked);
  const lock = `${role}-${ms}`;
  await ask(blocked, 'acquire', { lock });
  const load = { perSecond: backgroundRate, ms: ms + 2 * marginMs };
  const [puts, [held, takenOver]] = await Promise.all([
    Promise.all(others.map((member) => ask(member, 'steady', load))),
    sleep(marginMs).then(() => Promise.all([ask(blocked, 'block', { ms }), ask(others[0]!, 'contend', { lock, ms })])),
  ]);
  await ask(blocked, 'release').catch(() => undefined);
  return {
    mode,
    role,
    ms,
    held,
    takenOver,
    elections: (await standing(members)).term - term,
    failed: puts.reduce((sum, each) => sum + each.failed, 0),
    slowestMs: Math.max(...puts.map(({ maxUs }) => maxUs / 1000)),
  };
}

async function blockCase(options: SuiteOptions) {
  const rows: Awaited<ReturnType<typeof block>>[] = [];
  for (const mode of modes)
    await withCluster(options, mode, async (members) => {
      // Compiles the write path, which would otherwise count as the slowest put.
      await Promise.all(members.map((member) => ask(member, 'steady', { perSecond: backgroundRate, ms: marginMs })));
      for (const role of roles)
        for (const ms of options.quick ? [1_000, 3_000] : [1_000, 3_000, 10_000]) {
          options.signal.throwIfAborted();
          rows.push(await block(members, mode, role, ms));
        }
    });
  const cells = rows.map(({ mode, role, ms, elections, failed, slowestMs, held, takenOver }) => [
    ...[mode, role, `${ms / 1000} s`, String(elections), String(failed), slowestMs.toFixed(0)],
    ...[takenOver ? 'yes' : 'no', `${held}${held && takenOver ? ' (WRONG)' : ''}`],
  ]);
  const titles = ['engine', 'blocked', 'for', 'elections', 'failed puts', 'slowest put ms', 'lock taken over', 'held'];
  options.print(`${table([titles, ...cells])}\n`);
  return rows;
}

/** The leader's application and one follower's idle, while the other follower's writes. */
async function idleCase(options: SuiteOptions) {
  const ms = options.quick ? 2_000 : 20_000;
  const rows: { mode: Mode; role: Role; putsPerSecond: number; busyPercent: number; stallMs: number }[] = [];
  for (const mode of modes)
    await withCluster(options, mode, async (members) => {
      const [leader, follower, writer] = (await standing(members)).ordered;
      const [puts, loops] = await Promise.all([
        ask(writer, 'steady', { perSecond: busyRate, ms: 2 * ms + 3 * marginMs }),
        sleep(2 * marginMs).then(() => Promise.all([leader, follower].map((member) => ask(member, 'idle', { ms })))),
      ]);
      rows.push(...roles.map((role, i) => ({ mode, role, putsPerSecond: puts.perSecond, ...loops[i]! })));
    });
  const cells = rows.map(({ mode, role, putsPerSecond, busyPercent, stallMs }) => [
    ...[mode, role, putsPerSecond.toFixed(0), busyPercent.toFixed(1), stallMs.toFixed(1)],
  ]);
  options.print(`${table([['engine', 'idle application', 'puts/s', 'loop busy %', 'longest stall ms'], ...cells])}\n`);
  return rows;
}

/** One round: the memory of an idle member, then closed loops in the leader's process. */
async function costRound(options: SuiteOptions, mode: Mode, clientCounts: readonly number[]) {
  const ms = options.quick ? 1_000 : 10_000;
  return withCluster(options, mode, async (members) => {
    const [leader] = (await standing(members)).ordered;
    await sleep(ms / 2);
    const rssMiB = median(await Promise.all(members.map((member) => ask(member, 'rssMiB'))));
    await ask(leader, 'clients', { clients: 64, ms: ms / 2 });
    const puts: Puts[] = [];
    for (const clients of clientCounts) puts.push(await ask(leader, 'clients', { clients, ms }));
    return { mode, rssMiB, puts };
  });
}

/** The modes alternate, so that a change in the machine's speed affects both. */
async function costCase(options: SuiteOptions) {
  const clientCounts = options.clients ?? [1, 64, 1_000];
  const rounds: Awaited<ReturnType<typeof costRound>>[] = [];
  for (let round = 0; round < options.repeat; round++)
    for (const mode of modes) rounds.push(await costRound(options, mode, clientCounts));
  const row = (figure: string, of: (round: (typeof rounds)[number]) => number) => {
    const [sameThread, thread] = modes.map((mode) => median(rounds.filter((each) => each.mode === mode).map(of)));
    return { figure, sameThread: sameThread!, thread: thread! };
  };
  const rows = [
    ...clientCounts.flatMap((clients, i) => {
      const who = `${clients} client${clients === 1 ? '' : 's'}`;
      return [
        row(`puts/s, ${who}`, ({ puts }) => puts[i]!.perSecond),
        row(`p50 µs, ${who}`, ({ puts }) => puts[i]!.p50Us),
        row(`p99 µs, ${who}`, ({ puts }) => puts[i]!.p99Us),
      ];
    }),
    row('idle memory, MiB', ({ rssMiB }) => rssMiB),
  ];
  const cells = rows.map(({ figure, sameThread, thread }) => [
    ...[
      figure,
      ...[sameThread, thread, thread - sameThread].map((n) => n.toFixed(0)),
      (thread / sameThread).toFixed(2),
    ],
  ]);
  const failed = rounds.flatMap(({ puts }) => puts).reduce((sum, each) => sum + each.failed, 0);
  options.print(`${table([['median', ...modes, 'difference', 'ratio'], ...cells])}\nfailed puts: ${failed}\n`);
  return rows;
}

const cases = { block: blockCase, idle: idleCase, cost: costCase };

/** How the application and the engine disturb each other, with and without `thread: true`. */
export const eventloopSuite: Suite = {
  summary: "blocked and idle applications, and the cost of the engine's thread",
  cases: Object.keys(cases),
  systems: [],
  async run(options) {
    const eventloop: Record<string, unknown> = {};
    for (const [name, measure] of Object.entries(cases))
      if (options.cases?.has(name) ?? true) eventloop[name] = await measure(options);
    return { rows: [], eventloop };
  },
};
