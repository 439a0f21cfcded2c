import { setTimeout as sleep } from 'node:timers/promises';
import type { CoterieError, Queue, Lease } from '../../src/index.js';
import type { BuildName, Builds } from './builds.js';
import { ExpiryModel, type Backup, type Item, type Span } from './expiry-model.js';
import type { FakeSystem } from './fake-system.js';
import type { History, Kind, SoloLayout, Step } from './history.js';
import { electionTimeoutMs, Site, type Handle } from './site.js';

/** Longer than the interval of the leader's check for expired leases, so that one has run. */
const checkMs = 60;
/** A hang margin: how many checks a running store gets to delete what is due. */
const checksMax = 100;

/** What the histories of a test have in common. */
export interface World {
  readonly system: FakeSystem;
  readonly builds: Builds;
  readonly newPath: () => string;
  /** Receives each kind of event that happens. */
  readonly events: Set<string>;
}

/** The first step at which the store has left the model, or has thrown. */
export interface Failure {
  readonly at: number;
  readonly error: Error;
}

/** An item that is there. A job does not report its remaining time. */
interface Sighting {
  readonly leftMs?: number | undefined;
  readonly value: unknown;
}

/** What was found under each name. */
type Reading = [ReadonlyMap<string, Sighting | undefined>, Span];

/** Runs the steps of one history on a real directory and on the model. */
class Replay {
  readonly site: Site;
  readonly #world: World;
  readonly #system: FakeSystem;
  readonly #model: ExpiryModel;
  /** Every name that has been written, also if it has expired or a restore has undone it. */
  readonly #kinds = new Map<string, Kind>();
  /** The builds that have started, without repeats. */
  readonly #builds: BuildName[] = [];
  /** What has happened since the last start. */
  readonly #since = new Set<string>();
  #backup: { readonly saved: Backup; readonly takenMs: number; readonly source: string } | undefined;

  constructor(world: World, { layout, hasBootId }: History) {
    this.#world = world;
    this.#system = world.system;
    this.#system.reset(hasBootId);
    this.#model = new ExpiryModel(world.system);
    this.site = new Site(world.newPath(), layout);
  }

  get #kv(): Handle {
    return this.site.handle!;
  }

  get #build(): BuildName {
    return this.#builds.at(-1)!;
  }

  get #isCluster(): boolean {
    return this.site.layout === 'cluster';
  }

  get #queue(): Queue<number> {
    return this.#world.builds[this.#build].createQueue<number>(this.#kv, { name: 'jobs' });
  }

  async step(step: Step): Promise<void> {
    const running = this.site.handle !== undefined;
    switch (step.do) {
      case 'start':
        return running ? undefined : this.#start(step.build, step.shared === true);
      case 'stop':
      case 'crash':
        return running ? this.#stop(step.do) : undefined;
      case 'write':
        return running ? this.#write(`${step.kind}-${step.id}`, step.kind, step.ttlMs) : undefined;
      case 'renew':
        return running ? this.#renew(`${step.kind}-${step.id}`) : undefined;
      case 'wait':
        // To a running cluster, a jump of the monotonic clock would be an outage.
        if (running && this.#isCluster) return;
        this.#system.pass(step.ms);
        return running ? this.#idle() : undefined;
      case 'suspend':
        if (!running) return;
        this.#system.suspend(step.ms);
        this.#model.suspended(step.ms);
        this.#count('a suspend');
        return;
      case 'reboot':
        if (running) return;
        this.#system.reboot(step.error);
        this.#model.rebooted();
        this.#since.add(`a reboot ${this.#system.hasBootId ? 'with' : 'without'} a boot id`);
        return;
      case 'set clock': {
        const beforeMs = this.#system.errorMs;
        this.#system.setClock(step.error);
        const byMs = this.#system.errorMs - beforeMs;
        if (byMs === 0) return;
        this.#model.clockSet();
        this.#count(`a step ${byMs > 0 ? 'forward' : 'back'} while ${running ? 'running' : 'stopped'}`);
        return;
      }
      case 'back up':
        // A stopped follower may lack the last writes, and the time since them.
        if (!running && this.#isCluster) return;
        return this.site.exists ? this.#backUp(running ? this.#build : step.build, running) : undefined;
      case 'restore':
        return running ? undefined : this.#restore(step.build, step.layout);
    }
  }

  async #start(build: BuildName, shared: boolean): Promise<void> {
    const [opener, span] = await this.#timed(() => this.site.start(this.#world.builds[build], shared));
    if (build !== this.#build) this.#builds.push(build);
    const first = await this.#readAll();
    this.#model.started(build, this.site.layout, { fromMs: span.fromMs, toMs: this.#system.nowMs });
    const before = [...this.#model.items];
    // Only this build promises that its first reads see nothing that expired while it was stopped.
    await this.#check(first, build === 'current' ? span.fromMs : -Infinity);
    if (build === 'current') {
      this.#since.add(`the downtime of ${opener}`);
      for (const [name, item] of before) this.#countCases(item, this.#model.items.has(name), span);
    }
    this.#since.clear();
  }

  async #stop(how: 'stop' | 'crash'): Promise<void> {
    // The followers learn the time from heartbeats. If they have not, the next leader may rightly count nothing.
    const settledMs = this.#system.nowMs + (this.#isCluster ? electionTimeoutMs : 0);
    while (this.#system.nowMs < settledMs) await sleep(checkMs);
    this.#model.stopping(how === 'crash');
    await this.site[how]();
    this.#model.stopped();
    this.#since.add(`a ${how}`);
  }

  #countCases(item: Item, lives: boolean, { fromMs, toMs }: Span): void {
    const { errorMs } = this.#system;
    const inThe1970s = toMs + errorMs < Date.UTC(1980, 0);
    if (!lives) {
      if (item.dueMs > toMs && errorMs > 0) this.#count('an early end by a fast clock');
      if (!this.#model.isOverdue(item, fromMs)) return;
      for (const event of this.#since) this.#count(`an expiry in ${event}`);
      this.#count(`a ${item.kind} expires in a ${this.#since.has('a restore') ? 'backup' : 'stop'}`);
      return;
    }
    if (errorMs !== 0) this.#count(`an item outlives a start with a ${errorMs > 0 ? 'fast' : 'slow'} clock`);
    if (inThe1970s && item.behindMs === 0) item.met.add('a start in 1970');
    if (errorMs === 0 && item.met.has('a start in 1970')) this.#count('an item outlives a boot in 1970');
    if (item.met.has('a rollback')) this.#count('an item of a rollback outlives the next upgrade');
    if (item.kind === 'lease' && item.dueMs < fromMs && this.#since.has('a restore')) item.met.add('a restore');
    if (item.kind === 'lease' && item.dueMs < fromMs && this.#isCluster) this.#count('a lease outlives an outage');
    if (item.met.has('a restore')) this.#count('a lease outlives its TTL in a backup');
  }

  async #idle(): Promise<void> {
    const before = this.#model.items.size;
    await sleep(checkMs);
    await this.#check(await this.#readAll(), -Infinity);
    if (this.#model.items.size < before) this.#count('an expiry in an idle run');
  }

  /**
   * Compares a reading with the model.
   *
   * @param goneByMs what was due by then must be gone at once. The rest is deleted by one of the leader's next checks
   */
  async #check([sightings, span]: Reading, goneByMs: number): Promise<void> {
    const anyOverdue = (atMs: number): boolean =>
      [...this.#model.items].some(([name, item]) => sightings.get(name) && this.#model.isOverdue(item, atMs));
    for (let checks = 0; checks < checksMax && anyOverdue(span.fromMs) && !anyOverdue(goneByMs); checks++) {
      await sleep(checkMs);
      [sightings, span] = await this.#readAll();
    }
    for (const [name, sighting] of sightings) this.#compare(name, sighting, span);
  }

  #readAll(): Promise<Reading> {
    const read = async (name: string) => [name, await this.#read(name)] as const;
    return this.#timed(async () => new Map(await Promise.all([...this.#kinds.keys()].map(read))));
  }

  async #read(name: string): Promise<Sighting | undefined> {
    if (this.#kinds.get(name) === 'job') {
      const job = await this.#queue.get(name);
      if (job === undefined && this.#model.items.has(name)) throw new Error(`${name} is lost`);
      return job?.state === 'delayed' ? { value: job.data } : undefined;
    }
    const [entry, leftMs] = await Promise.all([this.#kv.get(name), this.#kv.ttl(name)]);
    return entry && { value: Number(entry.value), leftMs: leftMs ?? 0 };
  }

  #compare(name: string, sighting: Sighting | undefined, span: Span): void {
    const model = this.#model;
    const fault = sighting === undefined ? model.missing(name, span) : model.found(name, sighting.leftMs, span);
    if (fault !== undefined) throw new Error(fault);
    const expected = model.items.get(name)?.value;
    if (sighting?.value !== expected) throw new Error(`${name} is ${String(sighting?.value)}, not ${expected}`);
  }

  async #write(name: string, kind: Kind, ttlMs: number): Promise<void> {
    const kv = this.#kv;
    this.#kinds.set(name, kind);
    if (kind === 'counter') return this.#add(name, ttlMs);
    // The item that it replaces must not stay behind unseen.
    if (kind === 'job') await this.#queue.cancel(name);
    if (kind === 'lease') await this.#withLease(name, (lease) => lease.revoke());
    const value = this.#system.nowMs;
    const [, span] = await this.#timed(async () => {
      if (kind === 'job') await this.#queue.add(value, { id: name, delayMs: ttlMs });
      else if (kind === 'key') await kv.put(name, String(value), { ttlMs });
      else await kv.put(name, String(value), { lease: await kv.lease({ ttlMs, keepAlive: false }) });
    });
    this.#written(name, { kind, ttlMs, value }, span);
  }

  async #add(name: string, ttlMs: number): Promise<void> {
    const [result, span] = await this.#timed(() => this.#kv.add(name, 1, { ttlMs }));
    const { value } = result;
    if (value === 1) {
      this.#compare(name, undefined, span);
      this.#written(name, { kind: 'counter', ttlMs, value }, span);
    } else {
      this.#compare(name, { value: value - 1, leftMs: result.remainingMs }, span);
      this.#model.counted(name, value);
    }
  }

  async #renew(name: string): Promise<void> {
    const item = this.#model.items.get(name);
    if (item === undefined) return;
    const [renewed, span] = await this.#timed(() => this.#withLease(name, (lease) => lease.renew()));
    if (!renewed) {
      this.#compare(name, undefined, span);
      return;
    }
    this.#written(name, item, span);
    this.#count(item.met.has('a restore') ? 'a lease is rescued after a restore' : 'a renewal');
  }

  /** @returns whether the key's lease still existed */
  async #withLease(name: string, use: (lease: Lease) => Promise<void>): Promise<boolean> {
    const entry = await this.#kv.get(name);
    if (entry?.lease === undefined) return false;
    try {
      await using lease = await this.#kv.attachLease(entry.lease);
      await use(lease);
      return true;
    } catch (error) {
      if ((error as CoterieError).code === 'ERR_LEASE_NOT_FOUND') return false;
      throw error;
    }
  }

  #written(name: string, item: Pick<Item, 'kind' | 'ttlMs' | 'value'>, span: Span): void {
    this.#model.written(name, item, span);
    if (this.#build === 'released' && this.#builds.length > 1) this.#model.items.get(name)!.met.add('a rollback');
  }

  async #backUp(build: BuildName, online: boolean): Promise<void> {
    const saved = this.#model.backUp(build);
    await this.site.backUp(this.#world.builds[build]);
    const source = `an ${online ? 'online' : 'offline'} backup of the ${build} build`;
    this.#backup = { saved, takenMs: this.#system.nowMs, source };
  }

  async #restore(build: BuildName, layout: SoloLayout): Promise<void> {
    if (this.#backup === undefined) return;
    const { saved, takenMs, source } = this.#backup;
    const [, span] = await this.#timed(() => this.site.restore(this.#world.builds[build], layout));
    this.#model.restored(saved, takenMs, build, span);
    this.#since.clear();
    this.#since.add('a restore').add(source);
    this.#count(`a restore by the ${build} build`);
    this.#count(`a restore of ${source}`);
  }

  async #timed<T>(call: () => Promise<T>): Promise<[T, Span]> {
    const fromMs = this.#system.nowMs;
    const result = await call();
    return [result, { fromMs, toMs: this.#system.nowMs }];
  }

  #count(event: string): void {
    this.#world.events.add(event);
  }
}

export async function replay(world: World, history: History): Promise<Failure | undefined> {
  const run = new Replay(world, history);
  try {
    for (const [at, step] of history.steps.entries()) {
      try {
        await run.step(step);
      } catch (error) {
        return { at, error: error as Error };
      }
    }
    return undefined;
  } finally {
    await run.site.stop();
  }
}

/** How many replays the search for a shorter history may take. */
const replaysMax = 100;

/** Removes steps, first many at once and then single ones, as long as the history still fails. */
export async function shrink(world: World, history: History, failure: Failure): Promise<[History, Failure]> {
  let steps = history.steps.slice(0, failure.at + 1);
  let replays = 0;
  for (const size of [16, 8, 4, 2, 1, 1]) {
    for (let end = steps.length - 1; end > 0 && replays < replaysMax; end = Math.min(end - size, steps.length - 1)) {
      const shorter = steps.toSpliced(Math.max(0, end - size), Math.min(size, end));
      replays++;
      const next = await replay(world, { ...history, steps: shorter });
      if (next === undefined) continue;
      steps = shorter.slice(0, next.at + 1);
      failure = next;
    }
  }
  return [{ ...history, steps }, failure];
}
