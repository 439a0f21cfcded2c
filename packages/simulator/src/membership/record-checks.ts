import { isDialable } from './address-transport.js';
import type { CallLedger } from './call-ledger.js';
import { bootstrapsAlone } from './host.js';
import type { MembershipWorld } from './membership-world.js';

/** Checks the member records of each committed configuration, and notes which new members must stay learners. */
export function checkRecords(world: MembershipWorld, calls: CallLedger): void {
  const { confs, counts } = world;
  counts.declare(['member admitted', 'member admitted as a permanent learner', 'member admitted again']);
  counts.declare(['address changed', 'cluster grew from one voter', 'cluster shrank to one voter']);
  counts.declare(['every founder replaced', 'second cluster beside the first']);
  world.changes.on('committed', ({ members, conf }) => {
    const [first, previous] = [confs.committed[0]!, confs.committed.at(-2)];
    for (const { id, name, url, incarnation } of members) {
      const known = confs.records.get(id);
      if (!isDialable(url)) world.report(`bad URL: the record of ${name} has the address '${url}'`);
      if (previous === undefined) continue;
      if (known === undefined) {
        const again = [...confs.records.values()].some((each) => each.name === name);
        counts.add(again ? 'member admitted again' : 'member admitted');
        const asLearner = world.hosts.some(
          (host) => host.machine.identity?.incarnation === incarnation && host.learner,
        );
        if (!asLearner || again || calls.wasAsked(['promote', 'add'], name)) continue;
        counts.add('member admitted as a permanent learner');
        calls.learners.add(id);
      } else if (!previous.members.some((each) => each.id === id))
        world.report(`revived: ${name} is a member again under its removed id ${id}`);
      else if (known.name !== name || (known.incarnation !== incarnation && known.incarnation !== ''))
        world.report(`identity: the id ${id} passes from ${known.name} to another disk of ${name}`);
      else if (known.url !== url) counts.add('address changed');
    }
    if (previous === undefined) return;
    if (previous.conf.voters.length === 1 && conf.voters.length > 1) counts.add('cluster grew from one voter');
    if (previous.conf.voters.length > 1 && conf.voters.length === 1) counts.add('cluster shrank to one voter');
    const atRisk = conf.voters.length > 1 ? world.hosts.find(bootstrapsAlone) : undefined;
    if (atRisk !== undefined) world.report(`two clusters: the cluster grew, but ${atRisk.label} would bootstrap again`);
    const isFounder = ({ id }: { id: number }): boolean => first.conf.voters.includes(id);
    if (previous.members.some(isFounder) && !members.some(isFounder)) counts.add('every founder replaced');
  });
}

/** Checks that a peer stops by itself only after a call has removed its name, or another process has taken it. */
export function checkStops(world: MembershipWorld, calls: CallLedger): void {
  world.events.on('boot', (member) => {
    void member.engine.stopped(null, {}).then(({ reason, error }) => {
      const host = world.hostOf(member);
      if (member.dead || reason === 'closed') return;
      const ownId = host.machine.identity?.memberId ?? Infinity;
      const replaced = [...world.confs.records.values()].some(({ name, id }) => name === host.name && id > ownId);
      if (reason === 'failed') world.report(`stopped: ${member.name} fails with ${error?.code}: ${error?.message}`);
      else if (!replaced && !calls.wasAsked(['remove', 'leave'], host.name))
        world.report(`stopped: ${member.name} stops as removed, but no call has removed '${host.name}'`);
    });
  });
}
