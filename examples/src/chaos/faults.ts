import { setTimeout as sleep } from 'node:timers/promises';
import type { Certificates } from './certificates.js';
import { disconnect, disturb, type LinkFault, type Rest } from './link-faults.js';
import { changeMembers, isMemberFault, withinSize, type MemberFault } from './member-faults.js';
import { ttlMs } from './process-contract.js';
import type { Processes } from './processes.js';
import type { Links } from './network/network.js';
import type { Done } from './pauses.js';
import type { Random } from './random.js';
import type { Reach } from './reach.js';

/** What is done to processes of members. */
type ProcessFault = 'killed' | 'stopped' | 'closed' | 'all killed';
/** What is done to a process without a replica, or to the links of several. */
type ClientFault = 'client killed' | 'client stopped' | 'client closed' | 'clients cut' | 'clients isolated';
/** What is done to the cluster and to those who use it. */
export type Fault = ProcessFault | ClientFault | LinkFault | MemberFault | 'certificates renewed';

/** To whom and with what it is done. */
export interface Target {
  readonly processes: Processes;
  readonly reach: Reach;
  readonly random: Random;
  /** Undefined: there are no faults of the network. */
  readonly links: Links | undefined;
  /** Undefined: members have none. */
  readonly certificates: Certificates | undefined;
}

/** Whom it is done to, where somebody like that is there. */
type Aim = 'leader' | 'follower' | 'holder' | 'anybody' | 'client';
type Card = readonly [Fault, Aim];

/** The first three in a few seconds; after them all others, in an order of chance. */
const first: readonly Card[] = [
  ['stopped', 'holder'],
  ['killed', 'leader'],
  ['closed', 'holder'],
];
const others: readonly Card[] = [
  ['stopped', 'leader'],
  ['killed', 'holder'],
  ['killed', 'anybody'],
  ['closed', 'leader'],
  ['all killed', 'anybody'],
  ['certificates renewed', 'anybody'],
  ['cut', 'leader'],
  ['cut', 'follower'],
  ['cut one way', 'leader'],
  ['cut one way', 'follower'],
  ['unheard', 'leader'],
  ['deaf', 'leader'],
  ['isolated', 'leader'],
  ['isolated', 'holder'],
  ['flapping', 'leader'],
  ['flapping', 'follower'],
  ['delayed', 'leader'],
  ['delayed', 'follower'],
  ['joined', 'anybody'],
  ['joined', 'anybody'],
  ['join killed', 'anybody'],
  ['left', 'leader'],
  ['left', 'holder'],
  ['removed', 'anybody'],
  ['replaced', 'leader'],
  ['replaced', 'follower'],
  ['demoted', 'leader'],
  ['client killed', 'client'],
  ['client stopped', 'client'],
  ['client closed', 'client'],
  ['clients cut', 'client'],
  ['clients isolated', 'client'],
];
const quietMs = [300, 1_500] as const;
const awayMs = [200, 2_000] as const;
/** Long enough that others take over what it holds. */
const stoppedMs = [1.3 * ttlMs, 2.5 * ttlMs] as const;

/**
 * Does one thing after the other to members and clients, everything once before anything comes again. A majority is
 * up and connected but for moments; of five, one may still be starting when the next goes. Ends with all of them up.
 *
 * @param done gets what was done
 */
export async function makeTrouble(
  target: Target,
  done: Done<Fault>[],
  signal: AbortSignal,
  say: (stage: string) => void,
): Promise<void> {
  const { processes, random } = target;
  const rest: Rest = async ([from, to]) => {
    await sleep(random.between(from, to), undefined, { signal }).catch(() => undefined);
  };
  const possible = others.filter((card) => isPossible(card, target));
  let starting: Promise<void> = Promise.resolve();
  for (let plan = [...first, ...shuffled(possible, random)]; ;) {
    const { members } = processes;
    if (processes.awake(members).length <= Math.floor(members.length / 2) + 1) await starting;
    await rest(quietMs);
    if (signal.aborted) break;
    if (plan.length === 0) plan = shuffled([...first, ...possible], random);
    const [drawn, aim] = plan.shift()!;
    const fault = isMemberFault(drawn) ? withinSize(drawn, processes) : drawn;
    if (fault === 'all killed' || (aim === 'client' && processes.awake(processes.clients).length === 0)) await starting;
    const started = await act(target, fault, aim, rest, (...names) => {
      done.push({ fault, names, from: processes.now() });
      say(names.length === 0 ? fault : `${fault}: ${names.join(', ')}`);
    });
    starting = Promise.all([starting, ...started.map((name) => processes.ready(name))]).then(() => undefined);
    // Whoever waits for it hears of it.
    starting.catch(() => undefined);
  }
  await starting;
}

/**
 * @param tell told to whom it is done, right before
 * @returns whom it has started again
 */
async function act(
  target: Target,
  fault: Fault,
  aim: Aim,
  rest: Rest,
  tell: (...names: readonly string[]) => void,
): Promise<readonly string[]> {
  const { processes, random, links, certificates } = target;
  const { members } = processes;
  const victim = aimAt(processes, aim, random);
  if (isMemberFault(fault)) return changeMembers(target, fault, victim, rest, tell);
  if (fault === 'certificates renewed') {
    tell();
    await certificates!.renew();
    return [];
  }
  if (fault === 'stopped' || fault === 'client stopped') {
    tell(victim);
    processes.stop(victim);
    await rest(stoppedMs);
    processes.wakeUp(victim);
    return [];
  }
  if (fault === 'clients cut' || fault === 'clients isolated') {
    const [place, leader] = [processes.placeOf(victim), aimAt(processes, 'leader', random)];
    tell(...(fault === 'clients cut' ? [place, leader] : [place]));
    await disconnect(links!, place, fault === 'clients cut' ? processes.placeOf(leader) : undefined, rest);
    return [];
  }
  if (isOfProcess(fault)) {
    const victims = fault === 'all killed' ? processes.awake(members) : [victim];
    const isClosed = fault === 'closed' || fault === 'client closed';
    tell(...victims);
    await Promise.all(victims.map((name) => (isClosed ? processes.close(name) : processes.kill(name))));
    await rest(awayMs);
    for (const name of victims) processes.start(name);
    return victims;
  }
  const rivals = members.filter((name) => name !== victim);
  const leader = aim === 'follower' ? aimAt(processes, 'leader', random) : victim;
  const other = leader === victim ? random.pick(rivals) : leader;
  tell(...(fault === 'cut' || fault === 'cut one way' ? [victim, other] : [victim]));
  await disturb({ ...target, links: byName(links!, processes) }, fault, { victim, other, others: rivals }, rest);
  return [];
}

/** The same links, addressed by the names of members instead of their places. */
function byName(links: Links, processes: Processes): Links {
  const at = (name: string): string => processes.placeOf(name);
  const { delay } = links;
  return {
    cut: (from, to) => links.cut(at(from), at(to)),
    heal: (from, to) => links.heal(at(from), at(to)),
    plug: (name, is) => links.plug(at(name), is),
    delay:
      typeof delay === 'string'
        ? delay
        : { begin: (name) => delay.begin(at(name)), end: (name) => delay.end(at(name)) },
  };
}

const ofProcesses = ['killed', 'stopped', 'closed', 'all killed', 'client killed', 'client stopped', 'client closed'];
const isOfProcess = (fault: Fault): fault is Exclude<Fault, LinkFault> => ofProcesses.includes(fault);

function isPossible([fault, aim]: Card, { processes, links, certificates }: Target): boolean {
  if (aim === 'client' && processes.clients.length === 0) return false;
  if (fault === 'certificates renewed') return certificates !== undefined;
  if (isOfProcess(fault) || isMemberFault(fault)) return true;
  return links !== undefined && (fault !== 'delayed' || typeof links.delay !== 'string');
}

function aimAt(processes: Processes, aim: Aim, random: Random): string {
  const names = aim === 'client' ? processes.clients : processes.members;
  const wanted = processes.awake(names, ({ leads, holds }) => {
    return aim === 'leader' ? leads : aim === 'follower' ? !leads : aim !== 'anybody' && holds;
  });
  return random.pick(wanted.length > 0 ? wanted : processes.awake(names));
}

function shuffled<T>(list: readonly T[], random: Random): T[] {
  return list
    .map((item) => ({ item, at: random.next() }))
    .sort((a, b) => a.at - b.at)
    .map(({ item }) => item);
}
