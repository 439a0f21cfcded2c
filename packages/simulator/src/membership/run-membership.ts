import { DnsSource, ServiceSource } from '@coterie/peer/parts';
import { SeededRandom } from '@coterie/raft/testing';
import { checkFinalStates } from '../checks/final-checks.js';
import { checkHistory } from '../checks/history-checks.js';
import { isQuorum } from '../checks/quorums.js';
import { ClientHistory } from '../clients/client-history.js';
import { startClients } from '../clients/client-loop.js';
import { writeAt } from '../clients/requests.js';
import { ClockFaults } from '../faults/clock-faults.js';
import { DiskStallFaults } from '../faults/disk-stalls.js';
import type { FaultFamily } from '../faults/fault-family.js';
import { NetworkFaults } from '../faults/network-faults.js';
import { states } from '../member-states.js';
import { runUntil } from '../run-until.js';
import { reportOf, type SimReport } from '../sim-report.js';
import type { SimOptions } from '../sim-swarm.js';
import { CallLedger } from './call-ledger.js';
import { DiscoveryService } from './discovery-service.js';
import { drawMembership } from './draw-membership.js';
import { HostFaults } from './host-faults.js';
import { Hosting } from './hosting.js';
import { isIntact } from './loss-rules.js';
import { MembershipWorld } from './membership-world.js';
import { Operator } from './operator.js';
import { checkRecords, checkStops } from './record-checks.js';
import { Repairs } from './repairs.js';
import { checkSecondCluster } from './second-cluster.js';
import { dnsName, SimDns } from './sim-dns.js';
import { StepChecks } from './step-checks.js';

/** How long the cluster may take for each step of its recovery, in addition to the deadline of an unused `add`. */
const convergeMs = 60_000;
/** The recovery is checked at this interval. */
const pollEveryMs = 100;
const sharedFamilies = { network: NetworkFaults, clocks: ClockFaults, disks: DiskStallFaults };

/**
 * One seed of the membership world: changes under faults, then recovery, then the clients' history.
 *
 * The operator causes concurrent and abandoned joins, duplicate names, bad URLs, new addresses, restarts, replacements
 * and leadership transfers. Machines crash, even a leader during a change, and removed members return with or without
 * their disk. DNS answers differ between hosts, which may share only one peer. If a change still counts on a disk that
 * was just lost, the run ends early, without the convergence and history checks, and is counted.
 *
 * The default world's Raft and history checks apply. The reports of the other checks start with:
 *
 * - `two clusters`: all members have one uid. A sole founder without `join` stays the only voter. The second cluster
 *   of a wiped one never mixes with the first, and stops once the first has a leader.
 * - `quorum`: when voters change, a majority of the old and of the new ones has responded recently.
 * - `promotion`: a promoted member responds. Only a call promotes one that was demoted or has `learner: true`.
 * - `eviction`: a joiner never replaces a live member.
 * - `unasked`: without autopilot or a successor, only an open call demotes or removes a member.
 * - `autopilot`: it removes only members that were silent for `deadAfterMs`, and keeps `minVoters` and listed peers.
 * - `revived`, `identity`: a removed id never returns, and no id passes to another disk.
 * - `bad URL`: the transport can dial every recorded address.
 * - `call result`: an acknowledged call took effect between its start and its end.
 * - `stopped`: no peer fails, and none stops as `removed` unless its name was removed or taken.
 * - `convergence`: every host ends as a member or learns of its removal, unfinished joins are dropped, and the right
 *   members vote.
 */
export async function runMembership(seed: number, options: SimOptions): Promise<SimReport> {
  const parameters = drawMembership(seed, options);
  const chance = (stream: number): SeededRandom => new SeededRandom((seed ^ 0x3e3b) * 31 + stream);
  const world = new MembershipWorld(seed, parameters);
  const inherited = Object.keys(world.counts.all);
  const history = new ClientHistory();
  const calls = new CallLedger(world);
  const hosting = new Hosting(world, chance(0));
  new StepChecks(world, calls);
  checkRecords(world, calls);
  checkStops(world, calls);
  const own = [
    new Operator(world, hosting, calls, chance(1)),
    new HostFaults(world, hosting, chance(2)),
    ...setUpFormation(world, hosting, chance(6)),
  ];
  for (const family of own) world.counts.declare(family.counts);
  const shared = (['network', 'clocks', 'disks'] as const).flatMap((name, i) =>
    parameters.families.includes(name) ? [new sharedFamilies[name](world, chance(3 + i))] : [],
  );
  let quorumLost = false;
  // A disk can be lost just before a change that counts on it. `StepChecks` verifies that the leader could not know.
  world.changes.on('committed', ({ conf }) =>
    world.time.schedule(0, () => {
      if (conf === world.confs.latest?.conf && !isQuorum(conf, (id) => isIntact(world, id))) quorumLost = true;
    }),
  );
  for (const host of world.hosts) hosting.startWithin(host, world.random.pick([1, 1, 1, 3000]));
  upgradeLater(world);
  startClients(world, history, seed);
  for (const family of [...shared, ...own]) family.start();
  await runUntil(world, () => quorumLost, parameters.simulatedMs);
  for (const family of [...shared, ...own]) family.stop();
  const recovered = await recover(world, new Repairs(world, hosting, calls), () => quorumLost);
  if (recovered) checkHistory(history, world.recorder.log, (problem) => world.report(problem));
  else if (quorumLost) world.counts.add('run ended early: a disk was lost just before a change');
  const report = reportOf(seed, world, history);
  // The static world declares events that cannot happen here, such as those of leases.
  const counts = Object.entries(report.counts).filter(([name, times]) => times > 0 || !inherited.includes(name));
  return { ...report, counts: Object.fromEntries(counts) };
}

/** Gives the world's peers their way to find each other. @returns its faults, if it has any */
function setUpFormation(world: MembershipWorld, hosting: Hosting, random: SeededRandom): readonly FaultFamily[] {
  const { formation, founders: expect } = world.membership;
  world.counts.declare(['formation: static', 'formation: dns', 'formation: service']);
  world.counts.add(`formation: ${formation}`);
  if (formation === 'static') return [];
  if (formation === 'dns') {
    const dns = new SimDns(world, random);
    hosting.isProtected = (host) => dns.dependsOn(host);
    world.discoveryOf = (host, process) => ({ expect, source: new DnsSource(dnsName, dns.resolverOf(host, process)) });
    return [dns];
  }
  const service = new DiscoveryService(world, random);
  world.discoveryOf = ({ label }, process) => ({
    expect,
    source: new ServiceSource(service.clientOf(label, process), 'token'),
  });
  return [service];
}

/** Restarts the founder that holds the feature level back. */
function upgradeLater(world: MembershipWorld): void {
  world.time.schedule(world.parameters.heldMs, () => {
    for (const member of world.alive.filter(({ holdsLevel }) => holdsLevel)) {
      world.die(member.name, 'kill');
      world.boot(member.name);
    }
  });
}

/** Checks liveness: without faults, the members must match the hosts, accept writes and reach one state. */
async function recover(world: MembershipWorld, repairs: Repairs, hopeless: () => boolean): Promise<boolean> {
  const limitMs = convergeMs + 10 * world.membership.joinTimeoutMs;
  const settle = async (what: string | (() => string), condition: () => boolean): Promise<boolean> => {
    await runUntil(world, () => condition() || hopeless(), limitMs);
    if (hopeless() || world.problems.length > 0) return false;
    if (condition()) return true;
    const missing = typeof what === 'string' ? what : what();
    world.report(`convergence: not within ${limitMs} ms after the faults: ${missing} (${states(world)})`);
    return false;
  };
  let pending = repairs.pending;
  let stablePolls = 0;
  const poll = (): void => {
    pending = repairs.pending;
    stablePolls = pending === undefined ? stablePolls + 1 : 0;
    world.time.schedule(pollEveryMs, poll);
  };
  repairs.start();
  poll();
  const stable = (): boolean => stablePolls * pollEveryMs > world.parameters.options.electionTimeoutMs;
  if (!(await settle(() => pending ?? 'a stable configuration', stable))) return false;
  repairs.stop();
  for (const member of world.alive) if (!(await writeAt(world, member, `last/${member.name}`, settle))) return false;
  await checkFinalStates(world, settle);
  if (world.problems.length === 0) await checkSecondCluster(world, settle);
  return world.problems.length === 0 && !hopeless();
}
