import type { SeededRandom } from '@coterie/raft/testing';
import { FaultFamily } from '../faults/fault-family.js';
import { anyPoint, type Plan } from '../planned-faults.js';
import type { OperationsWorld } from './operations-world.js';

/** Steps of a checkpoint and of a change of identity, which a uniform draw among all steps would rarely hit. */
const rarePoints = ['kv.write', 'kv.write', 'kv.sync', 'history.write', 'identity.rename', 'current.rename'];

/** A crash at one of a process's next steps: a disk operation, a message or a Raft event. */
export function crashPlan(random: SeededRandom, crash: (how: 'kill' | 'power') => void): Plan {
  const how = random.pick(['kill', 'power'] as const);
  const point = random.chance(0.6) ? anyPoint : random.pick(rarePoints);
  const skip = random.nextInt(point === anyPoint ? random.pick([30, 80, 200]) : 3);
  const when = random.pick(['before', 'middle', 'after'] as const);
  return { point, skip, strike: { kind: 'stop', when, struck: () => crash(how) }, fired: () => undefined };
}

/** Members crash while a runbook runs. */
export class MemberCrashes extends FaultFamily<OperationsWorld> {
  override readonly counts = ['member crashed at a step'];
  readonly #plans = new Map<string, Plan>();

  override start(): void {
    const { world } = this;
    // Processes that have just started are the ones that a runbook is waiting for.
    world.events.on('boot', ({ name }) => this.#plan(name));
    world.events.on('death', ({ name }) => this.#cancel(name));
    this.strikes(3000, () => this.#plan(this.random.pick(world.names)));
  }

  override stop(): void {
    super.stop();
    for (const name of this.world.names) this.#cancel(name);
  }

  #plan(name: string): void {
    const { world } = this;
    if (this.stopped || !world.running.has(name) || !this.random.chance(world.operations.crashChance)) return;
    const plan = crashPlan(this.random, (how) => {
      world.counts.add('member crashed at a step');
      world.die(name, how);
    });
    this.#cancel(name);
    this.#plans.set(name, plan);
    world.machines.get(name)!.plannedFaults.plan(plan);
  }

  #cancel(name: string): void {
    const plan = this.#plans.get(name);
    if (plan !== undefined) this.world.machines.get(name)!.plannedFaults.cancel(plan);
  }
}
