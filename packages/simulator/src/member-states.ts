import type { SimWorld } from './sim-world.js';

/** Describes each member's Raft state, for a failure report. */
export function states(world: SimWorld): string {
  return world.names
    .map((name) => {
      const member = world.running.get(name);
      if (member === undefined) return `${name}: down`;
      const { replica, status } = member.engine;
      if (replica === undefined) return `${name}: ${status.state}, no member yet`;
      const { id, role, term, leader, commit, applied, lastIndex, conf } = replica.node.status();
      const outgoing = conf.votersOutgoing.length === 0 ? '' : ` from ${conf.votersOutgoing.join()}`;
      const paused = member.process.paused ? ', paused' : '';
      return (
        `${name}: ${id}, ${status.state}${paused}, ${role} of term ${term}, leader ${leader}, last ${lastIndex}, commit ${commit}, ` +
        `applied ${applied}, voters ${conf.voters.join()}${outgoing}, learners ${conf.learners.join()}`
      );
    })
    .join('; ');
}
