import { setTimeout as sleep } from 'node:timers/promises';
import type { ChaosArguments } from './arguments.js';
import type { Certificates } from './certificates.js';
import { missingTraffic } from './checks/messages.js';
import { makeTrouble, type Fault } from './faults.js';
import { judge, type Judgement } from './judge.js';
import { ttlMs, type Answers } from './process-contract.js';
import type { Processes } from './processes.js';
import type { Links } from './network/network.js';
import type { Done } from './pauses.js';
import { Random } from './random.js';
import type { Span } from './reach.js';

/** Within this, members that nobody writes to come to one index, and keys of the dead go. */
const settleMsMax = 10 * ttlMs;
const lookMs = 100;

/** The cluster, and what can be done to it besides. */
export interface Surroundings {
  readonly processes: Processes;
  readonly links: Links | undefined;
  readonly certificates: Certificates | undefined;
}

/** A finished run. */
export interface Run extends Judgement {
  /** What was done, in order. */
  readonly done: readonly Done<Fault>[];
  /** When no majority could have done a write. */
  readonly outages: readonly Span[];
}

/**
 * @param say told what happens, for whoever waits
 * @throws the signal's reason, or what broke
 */
export async function runChaos(
  { processes, ...surroundings }: Surroundings,
  { seconds, seed }: ChaosArguments,
  signal: AbortSignal,
  say: (stage: string) => void,
): Promise<Run> {
  const either = AbortSignal.any([signal, processes.failed]);
  const done: Done<Fault>[] = [];
  const { clients, reach } = processes;
  for (const name of processes.names) processes.start(name);
  await Promise.all(processes.names.map((name) => processes.ready(name)));
  say(`${processes.names.length} processes are up; ${seconds} s of faults, seed ${seed}`);
  // With a timer: nothing else holds on to an AbortSignal.timeout(), and one that is collected never fires (Node 20).
  const enough = new AbortController();
  const timer = setTimeout(() => enough.abort(), seconds * 1_000);
  try {
    const target = { ...surroundings, processes, reach, random: new Random(seed) };
    await makeTrouble(target, done, AbortSignal.any([either, enough.signal]), say);
  } finally {
    clearTimeout(timer);
  }
  either.throwIfAborted();

  say('all are up again; their clients come to rest');
  const { names, members, former, everyone } = processes;
  await all(processes, 'rest');
  await processes.ask(members[0]!, 'read');
  const end = await processes.ask(names.at(-1)!, 'mark');
  const faults: string[] = [];
  for (const check of [memberFaults, stateFaults, leftFaults, gapFaults])
    faults.push(...(await check(processes, either)));
  await watchedUntil(processes, end, either);
  // A client that closes has a session to end.
  for (const some of [clients, members]) await Promise.all(some.map((name) => processes.close(name)));

  say('comparing');
  const judgement = judge(new Map(everyone.map((name) => [name, processes.records(name)])), stopsOf(done), former);
  faults.push(...missingTraffic(judgement.messages, clients.length > 0));
  return { ...judgement, faults: [...faults, ...judgement.faults], done, outages: reach.outages };
}

/** When each process stood still: at most until something else was done. */
function stopsOf(done: readonly Done<Fault>[]): ReadonlyMap<string, readonly Span[]> {
  const stops = new Map<string, Span[]>();
  for (const [i, { fault, names, from }] of done.entries()) {
    if (fault !== 'stopped' && fault !== 'client stopped') continue;
    const stop = { from, to: done[i + 1]?.from ?? Infinity };
    for (const name of names) stops.set(name, [...(stops.get(name) ?? []), stop]);
  }
  return stops;
}

const all = <What extends keyof Answers>(processes: Processes, what: What) =>
  Promise.all(processes.names.map((name) => processes.ask(name, what)));

/** Polls until there is nothing to complain of. @returns the last complaint */
async function settled(look: () => Promise<string | undefined>, signal: AbortSignal): Promise<string[]> {
  let complaint: string | undefined;
  for (let waitedMs = 0; waitedMs < settleMsMax; waitedMs += lookMs) {
    complaint = await look();
    if (complaint === undefined) return [];
    await sleep(lookMs, undefined, { signal }).catch(() => signal.throwIfAborted());
  }
  return [complaint!];
}

/** Every process lists exactly the members that should be there, all as voters. */
function memberFaults(processes: Processes, signal: AbortSignal): Promise<string[]> {
  const expected = processes.members.toSorted().join(', ');
  return settled(async () => {
    const wrong = (await all(processes, 'members')).map((list) => list.join(', ')).find((list) => list !== expected);
    return wrong === undefined ? undefined : `the members should be ${expected}, but are listed as ${wrong}`;
  }, signal);
}

/** Equal states at an equal index. */
function stateFaults(processes: Processes, signal: AbortSignal): Promise<string[]> {
  return settled(async () => {
    const states = (await all(processes, 'state')).filter((state) => state !== null);
    const same = states.every(({ index, chain }) => index === states[0]!.index && chain === states[0]!.chain);
    return same ? undefined : `members hold different states: ${JSON.stringify(states)}`;
  }, signal);
}

/** Nobody holds anything any more, and what the dead held went with their leases. */
function leftFaults(processes: Processes, signal: AbortSignal): Promise<string[]> {
  return settled(async () => {
    const left = await processes.ask(processes.names[0]!, 'left');
    return left.length === 0 ? undefined : `keys that nobody holds are left: ${left.join(', ')}`;
  }, signal);
}

/** Every gap ends once the faults have. One that stayed open would excuse any loss. */
function gapFaults(processes: Processes, signal: AbortSignal): Promise<string[]> {
  return settled(async () => {
    const interrupted = await all(processes, 'interrupted');
    const names = processes.names.filter((_, at) => interrupted[at]);
    return names.length === 0 ? undefined : `subscriptions have not resumed: ${names.join(', ')}`;
  }, signal);
}

/** What never comes is found by the comparison; here it only must not be waited for without end. */
async function watchedUntil(processes: Processes, revision: number, signal: AbortSignal): Promise<void> {
  await settled(async () => {
    const watched = await all(processes, 'watched');
    return watched.every((each) => each >= revision) ? undefined : 'watches are behind';
  }, signal);
}
