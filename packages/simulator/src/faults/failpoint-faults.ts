import type { Plan } from '../planned-faults.js';
import { failpoints } from '../sim-failpoints.js';
import type { SimMachine } from '../sim-storage.js';
import { FaultFamily } from './fault-family.js';

const all: readonly string[] = [...new Set([...failpoints.starting, ...failpoints.running, ...failpoints.snapshots])];
const starting: ReadonlySet<string> = new Set(failpoints.starting);
const snapshots: ReadonlySet<string> = new Set(failpoints.snapshots);
const often: ReadonlySet<string> = new Set(failpoints.running);

/** Points that are reached only at a checkpoint, a segment change, a membership change or a rebuild. */
const rare: ReadonlySet<string> = new Set([
  'member.identity',
  'wal.mkdir',
  'wal.open',
  'wal.unlink',
  'segment.open',
  'kv.write',
  'raft.conf',
  'current.write',
  'current.close',
  'current.rename',
  'current.syncDirectory',
  'history.datasync',
  'history.unlink',
  'history.syncDirectory',
]);

/** Plans that wait long have their own slots, so that they do not block the other plans for their machine. */
function keyOf(name: string, point: string): string {
  if (rare.has(point)) return `${name} ${point}`;
  return snapshots.has(point) ? `${name} snapshot` : name;
}

/** A plan whose point is not reached within this time is cancelled. Snapshots and rare points get the longer time. */
const waitMs = 5000;
const longWaitMs = 60_000;

/** A killed process restarts within one of these times. */
const bootWithinMs = [100, 3000];

/** The name of a point's counter. */
const failpointCount = (point: string): string => `failpoint ${point}`;

/** Kills processes, or cuts their power, before, during or after a named step. */
export class FailpointFaults extends FaultFamily {
  override readonly counts = all.map(failpointCount);
  readonly #waiting = new Map<string, Plan>();

  override start(): void {
    const random = this.random;
    const everyMs = random.pick([0, 0, 1000, 3000, 10_000]);
    if (everyMs === 0) return;
    // The bootstrap happens once, so its steps must be planned from the start.
    for (const name of this.world.names) if (random.chance(0.5)) this.#plan(name, random.pick(failpoints.starting));
    this.strikes(everyMs, () => this.#planOne());
  }

  /** Processes outside the core keep crashing. */
  override freeze(core: ReadonlySet<string>): void {
    if (this.excludeCore(core)) this.#cancel((name) => core.has(name));
  }

  override stop(): void {
    super.stop();
    this.#cancel(() => true);
  }

  #cancel(matches: (name: string) => boolean): void {
    for (const [key, plan] of this.#waiting) {
      const name = key.split(' ')[0]!;
      if (!matches(name)) continue;
      this.#machine(name).plannedFaults.cancel(plan);
      this.#waiting.delete(key);
    }
  }

  #machine(name: string): SimMachine {
    return this.world.machines.get(name)!;
  }

  #planOne(): void {
    const name = this.random.pick(this.within);
    const points = this.random.pick([failpoints.starting, failpoints.running, failpoints.snapshots]);
    const point = this.random.pick<string>(points);
    if (this.#waiting.has(keyOf(name, point))) return;
    this.#plan(name, point);
    if (!starting.has(point) || !this.world.running.has(name) || this.random.chance(0.3)) return;
    this.world.die(name, this.random.chance(0.5) ? 'power' : 'kill');
    this.bootLater(name, bootWithinMs);
  }

  #plan(name: string, point: string): void {
    const key = keyOf(name, point);
    const how = this.random.chance(0.6) ? 'power' : 'kill';
    const skip = rare.has(point) ? 0 : this.random.pick(often.has(point) ? [0, 0, 1, 4, 20] : [0, 0, 0, 1]);
    const struck = (): void => {
      this.world.counts.add(failpointCount(point));
      this.world.die(name, how);
      this.bootLater(name, bootWithinMs);
    };
    const when = this.random.pick(['before', 'middle', 'after'] as const);
    const fired = (): void => void this.#waiting.delete(key);
    const plan: Plan = { point, skip, strike: { kind: 'stop', when, struck }, fired };
    this.#waiting.set(key, plan);
    this.#machine(name).plannedFaults.plan(plan);
    this.world.time.schedule(snapshots.has(point) || rare.has(point) ? longWaitMs : waitMs, () => {
      if (this.#machine(name).plannedFaults.cancel(plan)) this.#waiting.delete(key);
    });
  }
}
