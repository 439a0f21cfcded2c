import { MemoryNetwork } from '@coterie/raft';
import { vi } from 'vitest';
import { openPeer, type Peer } from '../../src/index.js';

/** Peers of one process whose network can be cut. */
export class CutNetwork {
  readonly #network = new MemoryNetwork();
  /** Ids of members, by their names: the network knows them by these. */
  readonly #ids = new Map<string, number>();
  readonly peers: Peer[] = [];

  /** Resolves when all are ready. */
  static async open(names: readonly string[]): Promise<CutNetwork> {
    const all = new CutNetwork();
    const cluster = { id: 'cut', peers: Object.fromEntries(names.map((name) => [name, `memory://${name}`])) };
    const open = (name: string) => {
      const transport = all.#network.transport();
      const start = transport.start.bind(transport);
      transport.start = (handler) => {
        all.#ids.set(name, handler.self.id);
        return start(handler);
      };
      return openPeer({ name, dataDir: ':memory:', cluster, transport, electionTimeoutMs: 300 });
    };
    all.peers.push(...(await Promise.all(names.map(open))));
    await Promise.all(all.peers.map((peer) => peer.ready()));
    return all;
  }

  /** Waits for an election that is in progress. */
  leader(): Promise<Peer> {
    return vi.waitUntil(() => this.peers.find((peer) => peer.status().role === 'leader'), { timeout: 30_000 });
  }

  /** Cuts a peer off from all others. */
  cutOff(peer: Peer): void {
    const others = this.peers.filter((other) => other !== peer);
    this.#network.partition(
      [this.#ids.get(peer.name)!],
      others.map(({ name }) => this.#ids.get(name)!),
    );
  }

  heal(): void {
    this.#network.heal();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.peers.map((peer) => peer.close()));
  }
}
