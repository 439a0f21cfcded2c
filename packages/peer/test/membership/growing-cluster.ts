import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort } from '@coterie/examples/free-ports';
import { openPeer, type ClusterOptions, type Peer, type PeerOptions } from '../../src/index.js';
import { until } from '../integrity/small-cluster.js';

/** Options of one peer, with any part of `cluster`. */
export type More = Partial<Omit<PeerOptions, 'cluster'>> & { readonly cluster?: Partial<ClusterOptions> };

/** Peers in this process, with real sockets and disks. */
export class GrowingCluster implements AsyncDisposable {
  readonly peers = new Map<string, Peer>();
  /** The messages of all warnings and errors, each after the name of its peer. */
  readonly warnings: string[] = [];
  readonly #root = mkdtempSync(join(tmpdir(), 'coterie-members-'));
  readonly #ports = new Map<string, number>();
  readonly #opened: Peer[] = [];
  readonly #common: More;

  constructor(common: More = {}) {
    this.#common = common;
  }

  dir(place: string): string {
    return join(this.#root, place);
  }

  /** The address of a place. A place is a port and a directory, and by default has the name of its peer. */
  async url(place: string): Promise<string> {
    if (!this.#ports.has(place)) this.#ports.set(place, await freePort());
    return `${this.#common.listen?.tls === undefined ? 'ws' : 'wss'}://127.0.0.1:${this.#ports.get(place)}`;
  }

  async list(names: readonly string[]): Promise<Record<string, string>> {
    const peers: Record<string, string> = {};
    for (const name of names) peers[name] = await this.url(name);
    return peers;
  }

  async open(name: string, more: More, place = name): Promise<Peer> {
    await this.url(place);
    const warn = (fields: object, text = ''): void =>
      void this.warnings.push(`${name}: ${text} ${JSON.stringify(fields)}`);
    const peer = await openPeer({
      name,
      dataDir: this.dir(place),
      electionTimeoutMs: 800,
      requestTimeoutMs: 20_000,
      logger: { debug: () => undefined, info: () => undefined, warn, error: warn },
      ...this.#common,
      ...more,
      listen: { tls: (more.listen ?? this.#common.listen)?.tls, port: this.#ports.get(place)! },
      cluster: { id: 'growing', ...this.#common.cluster, ...more.cluster } as ClusterOptions,
    });
    this.#opened.push(peer);
    if (place === name) this.peers.set(name, peer);
    return peer;
  }

  /** Bootstraps a cluster, or restarts some of its founders. */
  async found(names: readonly string[], opened = names, more: More = {}): Promise<Peer[]> {
    const peers = await this.list(names);
    const all = await Promise.all(opened.map((name) => this.open(name, { ...more, cluster: { peers } })));
    await Promise.all(all.map((peer) => peer.ready({ timeoutMs: 30_000 })));
    return all;
  }

  /** Bootstraps a cluster of one, and restarts it with the `cluster.join` that lets further voters in. */
  async foundToGrow(name: string, more: More = {}): Promise<Peer> {
    await (await this.found([name], [name], more))[0]!.close();
    return this.join(name, [name], { ...more, cluster: { peers: await this.list([name]) } });
  }

  /** Starts a peer with `cluster.join`, without waiting for it. */
  async start(name: string, through: readonly string[], more: More = {}, place = name): Promise<Peer> {
    const urls = Object.values(await this.list(through));
    return this.open(name, { ...more, cluster: { ...more.cluster, join: urls } as Partial<ClusterOptions> }, place);
  }

  async join(name: string, through: readonly string[], more: More = {}, place = name): Promise<Peer> {
    const peer = await this.start(name, through, more, place);
    await peer.ready({ timeoutMs: 30_000 });
    return peer;
  }

  wipe(place: string): void {
    rmSync(this.dir(place), { recursive: true, force: true });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#opened.map((peer) => peer.close()));
    rmSync(this.#root, { recursive: true, force: true, maxRetries: 5 });
  }
}

/** The members in a peer's status, sorted. A learner has a question mark. */
export function roster(peer: Peer): string {
  const names = peer.status().members.map(({ name, voter }) => (voter ? name : `${name}?`));
  return names.sort().join(' ');
}

export async function untilRoster(peer: Peer, expected: string): Promise<void> {
  await until(`the members are ${expected}`, () => roster(peer) === expected).catch((error: unknown) => {
    throw new Error(`${String(error)}: ${JSON.stringify(peer.status())}`);
  });
}

/** Waits for a problem in a peer's status whose reason or message matches. */
export async function untilProblem(peer: Peer, pattern: RegExp): Promise<void> {
  const found = (): boolean => peer.status().problems?.some((p) => pattern.test(`${p.reason} ${p.message}`)) === true;
  await until(`the problem ${pattern}`, found).catch((error: unknown) => {
    throw new Error(`${String(error)}: ${JSON.stringify(peer.status())}`);
  });
}
