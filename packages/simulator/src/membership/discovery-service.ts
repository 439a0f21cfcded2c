import { CoterieError } from '@coterie/errors';
import { createKv, type Kv, type KvEngine } from '@coterie/kv';
import { ModelEngine } from '@coterie/mvcc/testing';
import type { ProcessTime, SeededRandom } from '@coterie/raft/testing';
import { FaultFamily } from '../faults/fault-family.js';
import { through } from '../through.js';
import type { MembershipWorld } from './membership-world.js';

/** An outage ends within this long. Some outlast the registrations. */
const outageMs = 15_000;
const timeoutMs = 1000;

/** A discovery service: one store for all hosts, with latency, lost responses and outages. */
export class DiscoveryService extends FaultFamily {
  override readonly counts = ['discovery service unreachable', 'discovery response lost'];
  readonly #store: ModelEngine;
  readonly #lossChance: number;
  /** When each outage ends, by host. */
  readonly #outages = new Map<string, number>();

  constructor(world: MembershipWorld, random: SeededRandom) {
    super(world, random);
    this.#store = new ModelEngine({ clock: world.time.process(() => false).clock });
    this.#lossChance = random.pick([0, 0.05, 0.3]);
  }

  override start(): void {
    if (this.random.chance(0.3)) return;
    this.strikes(this.random.pick([500, 5000]), () => {
      const { names, time } = this.world;
      const untilMs = time.now + this.random.nextInt(outageMs);
      for (const label of this.random.chance(0.1) ? names : [this.random.pick(names)])
        this.#outages.set(label, untilMs);
    });
  }

  /** The client in one process. */
  clientOf(label: string, process: ProcessTime): Kv {
    const store = this.#store;
    const remote = <T>(call: () => Promise<T>): Promise<T> => this.#call(label, process, call);
    const engine = through<KvEngine>(store, {
      write: (request, control) => remote(() => store.write(request, control)),
      get: (request, control) => remote(() => store.get(request, control)),
      range: (request, control) => remote(() => store.range(request, control)),
    });
    return createKv(engine, { clock: process.clock, scheduler: process.turns, random: () => this.random.next() });
  }

  async #call<T>(label: string, process: ProcessTime, call: () => Promise<T>): Promise<T> {
    const { time, counts } = this.world;
    const wait = (ms: number): Promise<void> => new Promise((resolve) => time.schedule(ms, () => process.run(resolve)));
    const timeOut = async (why: string): Promise<never> => {
      counts.add(why);
      await wait(timeoutMs);
      throw new CoterieError('ERR_TIMEOUT', { message: why, outcome: 'unknown' });
    };
    await wait(this.random.nextInt(20));
    if (!this.stopped && time.now < (this.#outages.get(label) ?? 0)) return timeOut('discovery service unreachable');
    const result = await call();
    if (!this.stopped && this.random.chance(this.#lossChance)) return timeOut('discovery response lost');
    await wait(this.random.nextInt(20));
    return result;
  }
}
