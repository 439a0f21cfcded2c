import type { ConfState, NodeId } from '@coterie/raft';
import { isQuorum } from '../checks/quorums.js';
import { incarnationOf, type Host } from './host.js';
import type { MembershipWorld } from './membership-world.js';

/** Whether a member's disk exists and holds everything that the member has acknowledged. */
export function isIntact(world: MembershipWorld, id: NodeId): boolean {
  const host = world.holderOf(id);
  return host !== undefined && host.rolledBack?.incarnation !== incarnationOf(host);
}

/**
 * Whether the cluster can recover if this host's disk is lost now.
 *
 * Every configuration that a voter may still use, or that is proposed, must keep a majority of intact disks. A learner
 * may be promoted before its loss is noticed, so it counts as a voter.
 */
export function mayLose(world: MembershipWorld, host: Host): boolean {
  const { confs } = world;
  if (confs.latest === undefined) return false;
  const isOwn = (id: NodeId): boolean => world.holderOf(id) === host;
  const remains = (id: NodeId): boolean => !isOwn(id) && isIntact(world, id);
  const positions = confs.latest.conf.voters.filter(remains).map((id) => world.holderOf(id)!.applied);
  const survives = (conf: ConfState): boolean =>
    isQuorum(conf, remains) && isQuorum({ ...conf, voters: [...conf.voters, ...conf.learners.filter(isOwn)] }, remains);
  const possible = [...confs.since(Math.min(...positions)), ...confs.proposed];
  const involved = ({ voters, votersOutgoing, learners }: ConfState): boolean =>
    [...voters, ...votersOutgoing, ...learners].some(isOwn);
  return possible.every(({ conf }) => !involved(conf) || survives(conf));
}

/**
 * Whether this host's disk may be replaced by a copy that had applied up to `copyIndex`.
 *
 * Raft tolerates no rollback at all, and the peer can only detect one with the help of other members. So the other
 * voters must agree on the whole log, and outdated disks must not form a quorum of any earlier configuration.
 */
export function mayRollBack(world: MembershipWorld, host: Host, copyIndex: number): boolean {
  const { confs } = world;
  const own = world.running.get(host.label)?.engine.replica?.node.status();
  if (own === undefined || confs.latest === undefined || !mayLose(world, host)) return false;
  const { conf } = confs.latest;
  if (own.leader === 0 || conf.votersOutgoing.length > 0 || confs.proposed.length > 0) return false;
  const agrees = (id: NodeId): boolean => {
    const other = world.running.get(world.holderOf(id)?.label ?? '')?.engine.replica?.node.status();
    return other?.term === own.term && other.applied === own.applied && other.lastIndex === own.applied;
  };
  if (![own.id, ...conf.voters].every((id) => agrees(id) || world.holderOf(id) === undefined)) return false;
  const outdated = (id: NodeId): boolean => id === own.id || (world.holderOf(id) !== undefined && !agrees(id));
  return confs.since(copyIndex).every((earlier) => !isQuorum(earlier.conf, outdated));
}
