// Kills the host of a shared peer while all processes publish. The order of the faults and their timing are seeded.
import { fork, type ChildProcess } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '@coterie/raft/testing';
import type { SharedPeerOptions } from 'coterie';
import { expect, onTestFinished, test, vi } from 'vitest';
import { temporaryFolder } from '../../coterie/test/thread/threaded.js';
import { hostOptions } from './hosts.js';

const takeovers = Number(process.env.SHARED_TAKEOVERS ?? 4);
const seed = Number(process.env.SHARED_SEED ?? Date.now() % 1_000_000);
const patient = { timeout: 60_000, interval: 50 };

/** What one process has done and seen. Times are those of the machine's monotonic clock. */
export interface Log {
  pid: number;
  subscribedMs: number;
  /** By the number of the message. */
  calledMs: number[];
  pending: number;
  rejections: string[];
  arrivals: { pid: number; n: number; atMs: number }[];
  gaps: { resumed: boolean; atMs: number }[];
}

class Process {
  readonly child: ChildProcess;
  readonly started: Promise<Log>;
  hosts = false;
  #onLog: ((log: Log) => void) | undefined;

  constructor(options: SharedPeerOptions) {
    this.child = fork(new URL('channel-worker.mjs', import.meta.url), [JSON.stringify(options)], { execArgv: [] });
    this.started = new Promise((resolve) => (this.#onLog = resolve));
    this.child.on('message', ({ log }: { log?: Log }) => (log ? this.#onLog!(log) : (this.hosts = true)));
    onTestFinished(() => void this.child.kill('SIGKILL'));
  }

  log(): Promise<Log> {
    this.child.send({});
    return new Promise((resolve) => (this.#onLog = resolve));
  }
}

const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6;

/** Waits until each process has a new message of every other one, and none is in a gap or waits for an older call. */
function settled(processes: readonly Process[]): Promise<Log[]> {
  const sinceMs = nowMs();
  return vi.waitUntil(async () => {
    const logs = await Promise.all(processes.map((each) => each.log()));
    const hears = (to: Log, from: Log) =>
      to.arrivals.some(({ pid, n }) => pid === from.pid && from.calledMs[n]! > sinceMs);
    const isSettled = (to: Log) =>
      to.gaps.at(-1)?.resumed !== false && to.pending < 5 && logs.every((from) => hears(to, from));
    return logs.every(isSettled) && logs;
  }, patient);
}

/** A gap explains a missing message only if it began before the next one arrived, and ended after the call. */
function faultsOf(to: Log, from: Log): string[] {
  const arrivals = to.arrivals.filter(({ pid }) => pid === from.pid);
  const arrivedMs = new Map(arrivals.map(({ n, atMs }) => [n, atMs]));
  const faults = arrivedMs.size < arrivals.length ? ['a message arrived twice'] : [];
  const breaks = to.gaps.filter(({ resumed }) => !resumed).map(({ atMs }) => atMs);
  const endOf = (fromMs: number) => to.gaps.find(({ resumed, atMs }) => resumed && atMs > fromMs)?.atMs ?? Infinity;
  let nextMs = Infinity;
  for (let n = Math.max(...arrivedMs.keys()); n >= 0 && from.calledMs[n]! > to.subscribedMs; n--) {
    const isReported = (fromMs: number) => fromMs < nextMs + lateReportMs && endOf(fromMs) > from.calledMs[n]!;
    if (arrivedMs.has(n)) nextMs = arrivedMs.get(n)!;
    else if (!breaks.some(isReported)) faults.push(`message ${n} is missing without a gap`);
  }
  return faults.map((fault) => `from ${from.pid} to ${to.pid}: ${fault}`);
}

/** A publisher may go on through another member, before the subscriber's member has noticed the host's death. */
const lateReportMs = 1_000;

test.for([1, 3] as const)(
  'publishes survive the death of their host, and are lost only within a gap: %i members',
  { timeout: 60_000 + 30_000 * takeovers },
  async (size) => {
    const random = new SeededRandom(seed);
    const [own, ...others] = await hostOptions(size);
    const remote = others.map((options) => new Process(options));
    let local: Process[] = [];
    const firstFault = random.nextInt(4);
    for (let round = 0; round < takeovers; round++) {
      while (local.length < 3) local.push(new Process(own!));
      await Promise.all([...local, ...remote].map(({ started }) => started));
      await settled([...local, ...remote]);
      const host = local.find(({ hosts }) => hosts)!;
      local = local.filter((each) => each !== host);
      const fault = (firstFault + round) % 4;
      const blocked = fault & 1 ? random.pick(local) : undefined;
      const flag = path.join(temporaryFolder(), 'blocked');
      if (fault & 2) host.child.kill('SIGSTOP');
      await sleep(random.nextInt(300));
      if (blocked !== undefined) {
        fs.mkdirSync(path.dirname(flag), { recursive: true });
        blocked.child.send({ blockWhile: flag });
        await vi.waitUntil(() => fs.existsSync(flag), patient);
      }
      host.child.kill('SIGKILL');
      await vi.waitUntil(() => local.some(({ hosts }) => hosts), patient);
      await settled([...local, ...remote].filter((each) => each !== blocked));
      fs.rmSync(flag, { force: true });
      const logs = await settled([...local, ...remote]);
      const faults = logs.flatMap((to) => [...to.rejections, ...logs.flatMap((from) => faultsOf(to, from))]);
      expect(faults, `SHARED_SEED=${seed}, round ${round}`).toEqual([]);
      if (size === 1) for (const to of logs) for (const from of logs) expectOrder(to, from);
    }
  },
);

/** With other members, a process may use one of them meanwhile, and its order starts anew on each connection. */
function expectOrder(to: Log, from: Log): void {
  const numbers = to.arrivals.filter(({ pid }) => pid === from.pid).map(({ n }) => n);
  expect(numbers).toEqual(numbers.toSorted((a, b) => a - b));
}
