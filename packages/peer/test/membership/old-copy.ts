import { completeNodeOptions, MemoryNetwork } from '@coterie/raft';
import type { PeerEngine } from '../../src/calls/peer-engine.js';
import { PortStorage } from '../../src/data-dir/port-storage.js';
import type { PeerParts } from '../../src/lifecycle/peer-parts.js';
import { Machine, SmallCluster } from '../integrity/small-cluster.js';

const clocks = { wallMs: Date.now, read: () => ({ wallMs: Date.now(), uptimeMs: performance.now(), bootId: 'boot' }) };
const options = completeNodeOptions({ electionTimeoutMs: 1000, heartbeatMs: 10 });
const join = (): string[] => ['memory://a'];

/** A cluster that grows from its founder `a`, and a copy of the disk of `a` from when it was the only voter. */
export class ClusterWithOldCopy extends SmallCluster {
  copy = new Machine();

  constructor() {
    super(['a', 'b', 'c'], { options });
  }

  /** Makes `b` and `c` voters. With `hadLearners`, the copy knows them as learners. @returns the founder */
  async grow(hadLearners: boolean, beforePromotion?: () => Promise<void>): Promise<PeerEngine> {
    const original = this.machines['a']!;
    await (await this.#openFounder(original, this.network)).close();
    const a = await this.#openFounder(original, this.network, { join });
    this.copy = original.copy();
    for (const name of ['b', 'c']) await (await this.openJoiner(name)).ready(null, {});
    if (hadLearners) this.copy = original.copy();
    await beforePromotion?.();
    for (const name of ['b', 'c']) await a.changeMembers({ kind: 'promote', name }, {});
    // A member takes over only after it has applied its promotion.
    for (const name of ['b', 'c']) await this.put(name, 'k', name);
    return a;
  }

  openJoiner(name: string): Promise<PeerEngine> {
    return this.open(name, { peers: {}, join, learner: true });
  }

  /** Runs `a` on its own disk. */
  openOriginal(): Promise<PeerEngine> {
    return this.#openFounder(this.machines['a']!, this.network);
  }

  openCopy(more: Partial<PeerParts> = {}): Promise<PeerEngine> {
    return this.#openFounder(this.copy, this.network, more);
  }

  /** Runs the copy where no other member reaches it. It writes `key-0` and so on. */
  async divergeCopy(writes: number, after?: (copy: PeerEngine) => Promise<unknown>): Promise<void> {
    const engine = await this.#openFounder(this.copy, new MemoryNetwork());
    await this.fill('a', writes, 'own');
    await after?.(engine);
    await engine.close();
  }

  /** The link ids of `b` and `c`. That of `a` is 1. */
  get joinerLinks(): number[] {
    return ['b', 'c'].map((name) => this.engine(name).replica!.identity.link!);
  }

  #openFounder(machine: Machine, network: MemoryNetwork, more: Partial<PeerParts> = {}): Promise<PeerEngine> {
    // With the clocks of a real disk, a sole voter's open includes its election.
    const storage = new PortStorage({ ...machine.ports(), clocks });
    return this.open('a', { peers: { a: 'memory://a' }, storage, transport: network.transport(), ...more });
  }
}
