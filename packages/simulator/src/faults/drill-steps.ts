import type { RaftNode } from '@coterie/raft';
import type { SeededRandom } from '@coterie/raft/testing';
import { putOf } from '../clients/requests.js';
import type { SimMember } from '../sim-member.js';
import type { SimWorld } from '../sim-world.js';

/** How often a transfer request is repeated, an eighth of an election timeout apart. */
const transferRequests = 6;

/** What a drill acts on. */
export interface DrillContext {
  readonly world: SimWorld;
  readonly random: SeededRandom;
  readonly electionTimeoutMs: number;
  /** Runs `act` after a delay, unless the drills are over by then. */
  readonly after: (ms: number, act: () => void) => void;
}

/** Undefined while the member has no replica. */
export function nodeOf(member: SimMember | undefined): RaftNode | undefined {
  return member?.engine.replica?.node;
}

/** In both directions, or in one. */
export function isolate({ world, random }: DrillContext, member: SimMember, way = random.nextInt(4)): void {
  for (const other of world.names) {
    if (other === member.name) continue;
    if (way !== 1) world.cut(member.name, other);
    if (way !== 2) world.cut(other, member.name);
  }
}

/** The member can still send, but receives nothing. */
export function cutInbound(world: SimWorld, { name }: SimMember): void {
  for (const other of world.names) if (other !== name) world.cut(other, name);
}

/** Starts writes without awaiting them. */
export function writeAt(member: SimMember, count: number): void {
  for (let i = 0; i < count; i++) member.engine.write(putOf(`drill/${i % 10}`, `${i}`), {}).catch(() => undefined);
}

/** Asks the current leader to transfer leadership to this member. */
export function requestTransfer(context: DrillContext, member: SimMember): void {
  for (let i = 0; i < transferRequests; i++) {
    context.after((i * context.electionTimeoutMs) / 8, () => {
      const id = nodeOf(member)?.status().id;
      const leader = context.world.leader;
      if (id !== undefined && leader !== member) nodeOf(leader)?.transferLeadership(id);
    });
  }
}

/** Kills the process or cuts its power after a short delay, then restarts it. */
export function restart(context: DrillContext, { name }: SimMember): void {
  const { world, random } = context;
  context.after(random.nextInt(100), () => {
    world.die(name, random.chance(0.5) ? 'power' : 'kill');
    context.after(random.nextInt(100), () => world.bootIfDown(name));
  });
}

/** Restores the normal speed of the disks of these members, by default of all. */
export function repairDisks(world: SimWorld, names: Iterable<string> = world.machines.keys()): void {
  for (const name of names) {
    const machine = world.machines.get(name)!;
    machine.slowness = 1;
    machine.storeSlowness = 1;
  }
}
