import { writeAt } from '../clients/requests.js';
import type { Settle } from '../run-until.js';
import { noChecks, SimMember } from '../sim-member.js';
import type { Host } from './host.js';
import { mayLose } from './loss-rules.js';
import type { MembershipWorld } from './membership-world.js';

/** The two clusters run side by side for this many election timeouts. */
const sideBySideTimeouts = 8;

/**
 * Wipes a sole founder and restarts it without `join`, so that it bootstraps a second cluster with the same id, name
 * and address. The two clusters must not mix, even while the first one restarts and has no leader.
 */
export async function checkSecondCluster(world: MembershipWorld, settle: Settle): Promise<void> {
  const founder = world.hosts.find(({ peers }) => Object.keys(peers).length === 1);
  if (founder === undefined || !mayLose(world, founder)) return;
  world.counts.add('second cluster beside the first');
  world.die(founder.label, 'wipe');
  founder.join = undefined;
  // The world does not know the next process, so a restart that is still scheduled would start another one beside it.
  founder.gone = true;
  const stray = startUnchecked(world, founder);
  if (!(await writeAt(world, stray, 'second', settle))) return;
  for (const { name } of world.alive) {
    world.die(name, 'kill');
    world.boot(name);
  }
  for (const member of world.alive) if (!(await writeAt(world, member, 'first', settle))) return;
  let over = false;
  world.time.schedule(sideBySideTimeouts * world.parameters.options.electionTimeoutMs, () => (over = true));
  await settle('the end of the wait', () => over);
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
