import { setImmediate as nextIteration } from 'node:timers/promises';
import { guardedLogger } from '@coterie/kv';
import { SeededRandom, VirtualTime } from '@coterie/raft/testing';
import type { PeerProblem } from '../../src/api/engine.js';
import { freshIdentity, type Identity } from '../../src/data-dir/identity.js';
import { Discovery } from '../../src/discovery/discovery.js';
import type { DiscoverySource } from '../../src/discovery/source.js';

export interface ReplicaOptions {
  readonly source: DiscoverySource;
  readonly expect?: number | undefined;
  readonly url?: string;
  /** Further addresses at which it answers. */
  readonly aliases?: readonly string[];
  readonly mayFound?: boolean;
  readonly identity?: Identity;
}

/** A peer that runs only discovery. */
export interface Replica {
  readonly discovery: Discovery;
  identity: Identity;
  problems: readonly PeerProblem[];
}

/** Peers in virtual time, whose probes are routed by URL. */
export class Replicas {
  readonly time = new VirtualTime();
  readonly random = new SeededRandom(7);
  readonly byUrl = new Map<string, Replica>();
  /** The logged warnings and errors. */
  readonly logged: string[] = [];
  probes = 0;
  /** How long each probe takes. */
  latencyMs = 0;

  start(name: string, options: ReplicaOptions): Replica {
    const { source, expect, url = `ws://${name}:1`, aliases = [], mayFound = true } = options;
    const log = (_fields: object, text: string): void => void this.logged.push(`${name}: ${text}`);
    const discovery: Discovery = new Discovery({
      source,
      expect,
      mayFound,
      random: this.random,
      clock: this.time.process(() => false).clock,
      logger: guardedLogger({ debug() {}, info() {}, warn: log, error: log }),
      url: () => url,
      hasLeader: () => true,
      memberUrls: () => replica.identity.founders?.map((founder) => founder.url) ?? [],
      ask: (to, request) => this.#ask(to, request),
      persist: (identity) => (replica.identity = identity),
      founded: (identity) => discovery.follow((replica.identity = identity)),
      report: (problems) => (replica.problems = problems),
      failed: (error) => {
        throw error;
      },
    });
    const identity = options.identity ?? freshIdentity('orders', name, this.random);
    const replica: Replica = { discovery, identity, problems: [] };
    for (const each of [url, ...aliases]) this.byUrl.set(each, replica);
    discovery.follow(identity);
    return replica;
  }

  kill(replica: Replica): void {
    replica.discovery.stop();
    for (const [url, each] of this.byUrl) if (each === replica) this.byUrl.delete(url);
  }

  async run(ms: number): Promise<void> {
    for (const endMs = this.time.now + ms; this.time.now < endMs;) {
      const untilMs = this.time.now + 100;
      while (this.time.step(untilMs));
      await nextIteration();
    }
  }

  /** The sorted names of the founders of each cluster. */
  clusters(): readonly string[] {
    const members = [...new Set(this.byUrl.values())].map(({ identity }) => identity).filter((each) => each.memberId);
    const namesOf = (uid: number | undefined): string[] => members.filter((m) => m.uid === uid).map(({ name }) => name);
    return [...new Set(members.map(({ uid }) => uid))].map((uid) => namesOf(uid).sort().join('')).sort();
  }

  async #ask(url: string, request: Uint8Array): Promise<Uint8Array> {
    this.probes++;
    await new Promise<void>((resolve) =>
      this.latencyMs === 0 ? resolve() : this.time.schedule(this.latencyMs, resolve),
    );
    const replica = this.byUrl.get(url);
    if (replica !== undefined) return replica.discovery.answer(request, true);
    throw Object.assign(new Error('refused'), { fault: { reason: 'refused', detail: 'nothing listens there' } });
  }
}

/** The messages of a replica's problems. */
export function problemsOf({ problems }: Replica): string {
  return problems.map(({ url, message }) => `${url} ${message}`).join('\n');
}
