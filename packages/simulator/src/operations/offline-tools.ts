import type { DataDirPorts } from '@coterie/mvcc/parts';
import type { DataDirReport } from '@coterie/peer';
import { inspectStorage, PortStorage, recoverClusterAt, restoreBackupAt, type SystemPorts } from '@coterie/peer/parts';
import type { SeededRandom } from '@coterie/raft/testing';
import { epochMs } from '../sim-member.js';
import { simPorts } from '../sim-storage.js';
import { crashPlan } from './crashes.js';
import type { OperationsWorld } from './operations-world.js';

/** Many plans name a step that the tool never reaches, so most runs get one. */
const planChance = 0.9;

type Tool<T> = (disk: DataDirPorts, system: SystemPorts) => Promise<T>;

/** Runs the production tools on a stopped machine, each time in a new process. After a crash, a tool is run again. */
export class OfflineTools {
  readonly #world: OperationsWorld;
  readonly #random: SeededRandom;

  constructor(world: OperationsWorld, random: SeededRandom) {
    this.#world = world;
    this.#random = random;
    world.counts.declare(['crash during inspect', 'crash during restore', 'crash during recover']);
  }

  inspect(name: string): Promise<DataDirReport> {
    return this.#run('inspect', name, (disk, system) => inspectStorage(new PortStorage(disk), system));
  }

  /** @returns the new cluster's uid */
  async recover(name: string, allowLearner: boolean): Promise<number> {
    const tool: Tool<{ readonly uid: number }> = (disk, system) =>
      recoverClusterAt(() => new PortStorage(disk), system, { allowLearner });
    return (await this.#run('recover', name, tool)).uid;
  }

  /** @returns the new cluster's uid */
  async restore(
    name: string,
    backup: readonly Uint8Array[],
    peers?: Readonly<Record<string, string>>,
  ): Promise<number> {
    let runs = 0;
    await this.#run('restore', name, async (disk, system) => {
      runs++;
      try {
        await restoreBackupAt(ReadableStream.from(backup), disk, system, { name, cluster: { id: 'sim', peers } });
      } catch (error) {
        // The previous run crashed after its last write. The inspection below fails unless its result is complete.
        if (runs === 1 || !String(error).includes('already holds data')) throw error;
      }
    });
    return (await this.inspect(name)).uid;
  }

  async #run<T>(what: string, name: string, tool: Tool<T>): Promise<T> {
    const world = this.#world;
    const machine = world.machines.get(name)!;
    const { checkpointBytes, checkpointBatchBytes, segmentBytes } = world.parameters;
    for (;;) {
      const run = { name: `${what} on ${name}`, dead: false };
      const dead = (): boolean => run.dead;
      const process = world.time.process(dead);
      const { clock, turns } = process;
      const limits = { checkpointBytes, checkpointBatchBytes, segmentBytes };
      const { ports, abandon } = simPorts(machine, { process, dead, limits });
      const exit = (how: 'kill' | 'power'): void => {
        run.dead = true;
        abandon();
        machine.stop(how);
      };
      const plan = crashPlan(this.#random, exit);
      if (world.operations.crashChance > 0 && this.#random.chance(planChance)) machine.plannedFaults.plan(plan);
      world.note(run.name);
      const wall = { wallMs: () => epochMs + clock.now() };
      const work = tool(ports, { clock, turns, wall, random: world.random }).catch((error: unknown) => {
        if (!run.dead) world.report(`offline tool: ${run.name} fails: ${String(error)}`);
        throw error;
      });
      const result = await world.attempt(run, work);
      machine.plannedFaults.cancel(plan);
      if (result !== undefined && !run.dead) {
        // What a tool has reported as done must survive a power loss.
        exit(this.#random.pick(['kill', 'power'] as const));
        return result.value;
      }
      world.counts.add(`crash during ${what}`);
      await world.sleep(this.#random.nextInt(200));
    }
  }
}
