import { CoterieError } from '@coterie/errors';
import { newestFeatureLevel } from '@coterie/kv/commands';
import type { DataDirPorts } from '@coterie/mvcc/parts';
import { MemoryDisk, ModelOrderedStores } from '@coterie/mvcc/testing';
import { completeNodeOptions, MemoryNetwork } from '@coterie/raft';
import { SeededRandom } from '@coterie/raft/testing';
import { SystemClock, systemRandom, systemTurns, systemWall } from '@coterie/system';
import { InlineWalRunner } from '@coterie/wal';
import { PeerEngine } from '../../src/calls/peer-engine.js';
import { PortStorage } from '../../src/data-dir/port-storage.js';
import type { PeerParts } from '../../src/lifecycle/peer-parts.js';

const silent = { debug: () => undefined, info: () => undefined, warn: () => undefined, error: () => undefined };

/** A machine with injectable faults, whose disk outlives the peers on it. */
export class Machine {
  /** How long each background operation of the disk takes. */
  latencyMs = 0;
  readonly #later = (_ms: number, fn: () => void): void =>
    this.latencyMs === 0 ? systemTurns.defer(fn) : void setTimeout(fn, this.latencyMs);
  readonly disk = new MemoryDisk({ random: new SeededRandom(1), schedule: this.#later });
  readonly ordered = new ModelOrderedStores((fn) => systemTurns.defer(fn));

  /** What a snapshot of this machine holds. */
  copy(): Machine {
    const copy = new Machine();
    copy.disk.copyFrom(this.disk);
    copy.ordered.copyFrom(this.ordered);
    return copy;
  }

  storage(more: { readonly checkpointBytes?: number } = {}): PortStorage {
    return new PortStorage(this.ports(more));
  }

  ports(more: { readonly checkpointBytes?: number } = {}): DataDirPorts {
    return {
      dir: 'data',
      files: this.disk.files,
      background: this.disk.background,
      ordered: this.ordered,
      newRunner: () => new InlineWalRunner({ fs: this.disk.files, schedule: this.#later }),
      defer: (fn) => systemTurns.defer(fn),
      segmentBytes: 16 * 1024,
      // Nothing stays in memory for long: what is read comes from the disk.
      storeLimits: { checkpointBytes: 4096, cacheBytes: 1, recentBytes: 1, segmentBytes: 4096, ...more },
    };
  }

  /** The directory of the active ordered store. */
  get kv(): string {
    return `data/store/${Buffer.from(this.disk.files.readFile('data/store/CURRENT')).toString().trim()}/kv`;
  }

  get history(): string {
    const path = this.disk.paths.find((one) => one.endsWith('.history'));
    if (path === undefined) throw new Error('there is no history yet');
    return path;
  }
}

/** Some peers in this process, over a network in memory. */
export class SmallCluster {
  readonly network = new MemoryNetwork();
  readonly machines: Readonly<Record<string, Machine>>;
  readonly peers: Readonly<Record<string, string>>;
  readonly engines = new Map<string, PeerEngine>();
  readonly more: Partial<PeerParts>;

  constructor(names: readonly string[], more: Partial<PeerParts> = {}) {
    this.machines = Object.fromEntries(names.map((name) => [name, new Machine()]));
    this.peers = Object.fromEntries(names.map((name) => [name, `memory://${name}`]));
    this.more = more;
  }

  async open(name: string, more: Partial<PeerParts> = {}): Promise<PeerEngine> {
    const solo = Object.keys(this.peers).length === 1;
    const engine = new PeerEngine({
      name,
      clusterId: 'x',
      url: this.peers[name]!,
      peers: this.peers,
      ports: { clock: new SystemClock(), turns: systemTurns, wall: systemWall, random: systemRandom },
      storage: this.machines[name]!.storage(),
      ...(solo ? {} : { transport: this.network.transport() }),
      options: completeNodeOptions({ electionTimeoutMs: 250, heartbeatMs: 25, trailingEntries: 0 }),
      limits: {},
      history: { revisions: 1e6, ms: 1e9, bytes: 1e9 },
      featureLevel: newestFeatureLevel,
      // A background scrub could find damage before the read that a test makes for it.
      integrity: { scrub: { periodMs: 0, bytesPerSecond: 1 } },
      requestTimeoutMs: 5000,
      closeTimeoutMs: 2000,
      logger: silent,
      ...this.more,
      ...more,
    });
    this.engines.set(name, engine);
    await engine.start();
    return engine;
  }

  async openAll(): Promise<void> {
    await Promise.all(Object.keys(this.peers).map((name) => this.open(name)));
    await Promise.all([...this.engines.values()].map((engine) => engine.ready(null, {})));
  }

  async close(): Promise<void> {
    await Promise.all([...this.engines.values()].map((engine) => engine.close()));
  }

  get leader(): string {
    const found = [...this.engines].find(([, engine]) => engine.replica?.node.isLeader === true);
    if (found === undefined) throw new Error('nobody leads');
    return found[0];
  }

  get followers(): readonly string[] {
    const { leader } = this;
    return [...this.engines.keys()].filter((name) => name !== leader);
  }

  engine(name: string): PeerEngine {
    return this.engines.get(name)!;
  }

  /** Writes until every member has a checkpoint that includes the first writes. */
  async fill(name: string, keys: number, value = 'v'): Promise<void> {
    for (let at = 0; at < keys; at++) await this.put(name, `key-${at}`, `${value}${at}`.padEnd(400, '.'));
  }

  async put(name: string, key: string, value: string): Promise<void> {
    await this.engine(name).write({ kind: 'put', key, value: Buffer.from(value), prev: false }, {});
  }

  /**
   * Flips a bit in a stored record, then makes a checkpoint to expose it: an open view still reads the data from when
   * it was opened.
   */
  async damage(name: string, key: string): Promise<void> {
    const { ordered, kv } = this.machines[name]!;
    if (!ordered.flipBit(kv, `k${key}`, 333)) throw new Error(`${name} has not stored ${key}`);
    const machine = this.engine(name).replica!.machine;
    const before = machine.checkpointIndex;
    for (let at = 0; machine.checkpointIndex === before; at++) {
      await this.put(name, `more-${at % 5}`, '.'.repeat(900));
      if (at > 500) throw new Error('no checkpoint comes');
    }
  }

  async get(name: string, key: string): Promise<string | undefined> {
    const { entry } = await this.engine(name).get({ key, consistency: 'serializable' }, {});
    return entry === undefined ? undefined : Buffer.from(entry.value).toString().replace(/\.*$/, '');
  }
}

/** Waits for a condition, with a generous timeout. */
export async function until(what: string, condition: () => boolean | Promise<boolean>, ms = 30_000): Promise<void> {
  for (const end = Date.now() + ms; Date.now() < end;) {
    if (await condition()) return;
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
  throw new Error(`not within ${ms} ms: ${what}`);
}

/** The code that a call fails with; undefined when it does not fail. */
export async function codeOf(call: Promise<unknown>): Promise<string | undefined> {
  try {
    await call;
    return undefined;
  } catch (error) {
    return error instanceof CoterieError ? error.code : String(error);
  }
}
