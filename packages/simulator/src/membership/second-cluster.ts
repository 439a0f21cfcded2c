import { writeAt } from '../clients/requests.js';
import type { Settle } from '../run-until.js';
import { noChecks, SimMember } from '../sim-member.js';
import type { Host } from './host.js';
import { mayLose } from './loss-rules.js';
import type { MembershipWorld } from './membership-world.js';

/** The second cluster runs beside one member of the first for this many election timeouts. */
const sideBySideTimeouts = 8;

/**
 * Wipes a sole founder and restarts it without `join`, so that it bootstraps a second cluster with the same id, name
 * and address. The two clusters must not mix. The second one must stop, but only after the first has a leader again.
 */
export async function checkSecondCluster(world: MembershipWorld, settle: Settle): Promise<void> {
  const founder = world.hosts.find(({ peers }) => Object.keys(peers).length === 1);
  if (founder === undefined || !mayLose(world, founder)) return;
  world.counts.add('second cluster beside the first');
  world.die(founder.label, 'wipe');
  founder.join = undefined;
  // The world does not know the next process, so a restart that is still scheduled would start another one beside it.
  founder.gone = true;
  const others = world.alive.map(({ name }) => name);
  for (const name of others) world.die(name, 'kill');
  const stray = startUnchecked(world, founder);
  let hadLeader = false;
  const watching: Settle = (what, condition) =>
    settle(what, () => {
      hadLeader ||= world.leader !== undefined;
      return condition();
    });
  const hasStopped = (): boolean => stray.engine.status.state === 'failed';
  const wrote = await writeAt(world, stray, 'second', (what, done) => watching(what, () => done() || hasStopped()));
  if (!wrote) return;
  // One member returns first. Unless it is the only voter, it calls without a leader.
  world.bootIfDown(others[0]!);
  let over = false;
  world.time.schedule(sideBySideTimeouts * world.parameters.options.electionTimeoutMs, () => (over = true));
  await watching('the end of the wait', () => over);
  if (hasStopped() && !hadLeader) world.report('two clusters: members without a leader have stopped the second one');
  for (const name of others) world.bootIfDown(name);
  for (const member of world.alive) if (!(await writeAt(world, member, 'first', settle))) return;
  const isExpected = (): boolean => world.confs.members.some(({ name }) => name === founder.name);
  if (!(await settle('the end of the second cluster', () => hasStopped() || !isExpected()))) return;
  const { members, revision } = stray.engine.status;
  if (members.length > 1 || revision >= world.recorder.log.next - 1 || world.recorder.log.of('second').length > 0)
    world.report(`two clusters: the second one has ${members.length} members, and is at revision ${revision}`);
  stray.die('kill');
}

/** Starts a process that the world's checks do not see, because they assume one log. */
function startUnchecked(world: MembershipWorld, host: Host): SimMember {
  const member = new SimMember(host.label, host.machine, world, {
    checks: noChecks,
    placement: world.placementOf(host),
  });
  member.engine.start().catch((error: unknown) => world.report(`the wiped founder does not open: ${String(error)}`));
  return member;
}
