import type { Peer } from '@coterie/peer';
import { MemoryNetwork } from '@coterie/raft';
import { SeededRandom } from '@coterie/raft/testing';
import { TestProcess } from './test-process.js';
import { TestTime, type TimedCluster } from './test-time.js';

const leasesOf = (some: readonly TestProcess[]) => some.flatMap(({ leases }) => [...(leases?.handles ?? [])]);

/** The processes of a test cluster, by position, and the network between them. */
export class TestMembers implements TimedCluster {
  readonly time: TestTime = new TestTime(this);
  readonly processes: TestProcess[] = [];
  readonly peers: Peer[] = [];
  readonly #names: readonly string[];
  readonly #random = new SeededRandom(1);
  readonly #network = new MemoryNetwork({ schedule: this.time.schedule, random: this.#random });
  readonly #isolated = new Set<number>();
  /** The leases that stay alive through the current skip. */
  #renewed: ReturnType<typeof leasesOf> = [];

  constructor(sortedNames: readonly string[]) {
    this.#names = sortedNames;
  }

  /** The processes that can commit. */
  get quorum(): TestProcess[] {
    const connected = this.processes.filter(({ running }, at) => running && !this.#isolated.has(at));
    const voters = connected[0]?.engine.status.members.filter(({ voter }) => voter).length ?? 0;
    return connected.length > (voters || this.#names.length) / 2 ? connected : [];
  }

  start(at: number): Promise<void> {
    const [name, previous, transport] = [this.#names[at]!, this.processes[at], this.#network.transport()];
    const urls = Object.fromEntries(this.#names.map((each) => [each, `memory://${each}`]));
    const started = new TestProcess({ name, urls, time: this.time, random: this.#random, transport, previous });
    [this.processes[at], this.peers[at]] = [started, started.peer];
    return started.engine.start();
  }

  isolate(at: number): void {
    // A founder's link is its position in the sorted list, from 1.
    const others = this.#names.map((_, other) => other + 1).filter((link) => link !== at + 1);
    if (others.length > 0) this.#isolated.add(at);
    this.#network.partition([at + 1], others);
  }

  heal(): void {
    this.#isolated.clear();
    this.#network.heal();
  }

  waits(byTask = Infinity): boolean {
    return this.processes.some((each) => each.waits(() => this.quorum.includes(each), byTask));
  }

  async idleMs(): Promise<number> {
    const { quorum } = this;
    if (quorum.some(({ engine }) => engine.status.state !== 'ready')) return 0;
    this.#renewed = leasesOf(quorum).filter(({ keepAlive }) => keepAlive);
    const [handles, ids] = [new Set(this.#renewed), new Set(this.#renewed.map(({ id }) => id))];
    let ms = Infinity;
    for (const lease of leasesOf(this.processes)) if (!handles.has(lease)) ms = Math.min(ms, lease.remainingMs());
    const machine = quorum[0]?.engine.replica?.machine;
    // Only a real renewal tells a holder that its lease was revoked or taken over.
    if (this.#renewed.some(({ id, generation }) => machine?.lease(id)?.generation !== generation)) return 0;
    const stored = machine?.leases();
    for (let page = await stored?.next(); page !== undefined; page = await stored?.next())
      for (const { id, remainingMs } of page) if (!ids.has(id)) ms = Math.min(ms, remainingMs);
    return Math.ceil(ms);
  }

  assumeRenewed(): void {
    for (const lease of this.#renewed) lease.renewed({ ms: this.time.now, wallMs: this.time.wallMs });
  }

  renew(): Promise<unknown> {
    return Promise.allSettled(this.#renewed.map((lease) => lease.renew()));
  }
}
