import { CoterieError, hasCode } from '@coterie/errors';
import { createKv, KvLifecycle, type Kv, type Lease } from '@coterie/kv';
import { featureLevels } from '@coterie/kv/commands';
import { SeededRandom } from '@coterie/raft/testing';
import type { ClientHost } from './client-host.js';
import type { SimWorld } from '../sim-world.js';
import { NotedLeases } from './noted-leases.js';

/** The last two have the names of jobs, and must end with their leases like the others. */
const keys = [
  ...Array.from({ length: 10 }, (_, i) => `leased/0${i}`),
  ...['delayed', 'running'].map((state) => `leased/10/${state}/${'0'.repeat(24)}/page/0.job`),
];
/** In ms. All expire soon after the faults, so that a run ends without leases. */
const timesToLive = [150, 400, 1000, 3000, 8000];
/** Keys that expire together: more than one expiry command holds. */
const burstKeys = 300;
/** Handles and leases that one client remembers. */
const rememberedMax = 16;

/** One process's handle on the store. */
interface Root {
  readonly kv: Kv;
  readonly lifecycle: KvLifecycle;
}

/** A client's additions take turns: a plain hit, one that restarts the TTL, and one after a refund. */
const addKinds = ['hit', 'restart', 'refunded'] as const;

/** Clients that grant, renew and abandon leases and attach keys to them, through the public API. */
export class SimLeases {
  readonly world: SimWorld;
  /** Whether additions also restart TTLs and follow refunds. Like bursts, they are limited to one seed in five. */
  readonly variesAdds: boolean;
  readonly #roots = new Map<ClientHost, Root>();
  /** Leases that any client has made, the newest last. */
  readonly #ids: number[] = [];
  readonly #noted: NotedLeases;
  #lastId = 0;
  #over = false;
  #bursts: number;

  constructor(world: SimWorld, seed: number) {
    this.world = world;
    this.#noted = new NotedLeases(world);
    // A burst changes the course of the whole run, so only one seed in five has them.
    this.#bursts = [6, 7].includes(seed % 10) ? 2 : 0;
    this.variesAdds = [0, 9].includes(seed % 10);
    const { leaseClients, simulatedMs } = world.parameters;
    for (let i = 0; i < leaseClients; i++) {
      this.#keepActing(new LeaseClient(`l${i}`, new SeededRandom(Math.imul(seed, 0x2545f491) ^ (0x1ea5e + i)), this));
    }
    if (leaseClients > 0) world.time.schedule(simulatedMs, () => this.#stop());
  }

  /** A process's handle on the store. Its lease requests, including those of lease handles, go into the ledger. */
  kv(member: ClientHost): Kv {
    const known = this.#roots.get(member);
    if (known !== undefined) return known.kv;
    const lifecycle = new KvLifecycle();
    const { clock, turns } = member.process;
    // Only for the backoff of `update`, which is not called here.
    const random = (): number => 0.5;
    const kv = createKv(this.#noted.engine(member), { lifecycle, clock, scheduler: turns, random });
    this.#roots.set(member, { kv, lifecycle });
    return kv;
  }

  /** Ids are never reused, so that each identifies one lease. */
  nextId(): number {
    return ++this.#lastId;
  }

  /** Whether the run has another burst left. */
  takeBurst(): boolean {
    return this.#bursts-- > 0;
  }

  made(id: number): void {
    this.#ids.push(id);
    if (this.#ids.length > rememberedMax) this.#ids.shift();
  }

  /** A random recent lease of any client, or undefined if there is none yet. */
  some(random: SeededRandom): number | undefined {
    return this.#ids.length === 0 ? undefined : random.pick(this.#ids);
  }

  #keepActing(client: LeaseClient): void {
    const { world } = this;
    const act = (): void => {
      if (this.#over) return;
      world.time.schedule(1 + client.random.nextInt(2 * world.parameters.paceMs), act);
      const alive = world.clientHosts.filter(({ process }) => !process.paused);
      if (alive.length === 0) return;
      client.act(client.random.pick(alive)).catch((error: unknown) => {
        if (!(error instanceof CoterieError)) world.report(`lease: a client saw ${String(error)}`);
      });
    };
    world.time.schedule(1 + client.random.nextInt(2 * world.parameters.paceMs), act);
  }

  /** Abandons the handles without revoking, so that their leases expire. */
  #stop(): void {
    this.#over = true;
    for (const { lifecycle } of this.#roots.values()) lifecycle.close();
    this.#roots.clear();
  }
}

class LeaseClient {
  readonly random: SeededRandom;
  readonly #name: string;
  readonly #shared: SimLeases;
  #handles: { readonly handle: Lease; readonly member: ClientHost }[] = [];
  #sequence = 0;
  #adds = 0;
  readonly #waitLimitMs: number;

  constructor(name: string, random: SeededRandom, shared: SimLeases) {
    this.#name = name;
    this.random = random;
    this.#shared = shared;
    this.#waitLimitMs = random.pick([3000, 3000, 500]);
  }

  async act(member: ClientHost): Promise<void> {
    const draw = this.random.next();
    if (draw < 0.2) await this.#grant(member);
    else if (draw < 0.26) await this.#attach(member);
    else if (draw < 0.52) await this.#putLeased(member);
    else if (draw < 0.57 && this.#shared.takeBurst()) await this.#putBurst(member);
    else if (draw < 0.56) await this.#addOwn(member);
    else if (draw < 0.62) await this.#putOwn(member);
    else if (draw < 0.7) await this.#put(member, 'keep');
    else if (draw < 0.74) await this.#put(member, 0);
    else if (draw < 0.79) await this.#delete(member);
    else if (draw < 0.92) await this.#renew();
    else await this.#revoke();
  }

  async #grant(member: ClientHost): Promise<void> {
    const { random } = this;
    const ttlMs = random.pick(timesToLive);
    const keepAlive = random.chance(0.4);
    const id = random.chance(0.3) ? this.#shared.nextId() : undefined;
    const timeoutMs = this.#waitLimitMs;
    this.#remember(member, await this.#shared.kv(member).lease({ ttlMs, id, keepAlive, timeoutMs }));
  }

  /** Attaches to a lease that another process may also hold. */
  async #attach(member: ClientHost): Promise<void> {
    const id = this.#shared.some(this.random);
    if (id === undefined) return;
    const keepAlive = this.random.chance(0.3);
    const timeoutMs = this.#waitLimitMs;
    this.#remember(
      member,
      await this.#expecting(id, member, () => this.#shared.kv(member).attachLease(id, { keepAlive, timeoutMs })),
    );
  }

  #remember(member: ClientHost, handle: Lease): void {
    if (member.dead) return;
    this.#shared.made(handle.id);
    this.#shared.world.leases.holds(handle, member);
    this.#handles.push({ handle, member });
    if (this.#handles.length > rememberedMax) this.#handles.shift();
  }

  async #putLeased(member: ClientHost): Promise<void> {
    const id = this.#shared.some(this.random);
    if (id !== undefined) await this.#expecting(id, member, () => this.#put(member, id));
  }

  async #putOwn(member: ClientHost): Promise<void> {
    const ttlMs = this.random.pick(timesToLive);
    await this.#putWithTtl(member, this.random.pick(keys), ttlMs);
  }

  #putWithTtl(member: ClientHost, key: string, ttlMs: number): Promise<unknown> {
    const value = this.#newValue();
    const { leases } = this.#shared.world;
    leases.putting(value, { lease: 'own', untilMs: leases.logTimeMs + ttlMs });
    return this.#shared.kv(member).put(key, value, { ttlMs, timeoutMs: this.#waitLimitMs });
  }

  async #addOwn(member: ClientHost): Promise<void> {
    const ttlMs = this.random.pick(timesToLive);
    const kv = this.#shared.kv(member);
    const timeoutMs = this.#waitLimitMs;
    const kind = this.#shared.variesAdds ? addKinds[this.#adds++ % addKinds.length] : 'hit';
    const key = `leased/${kind === 'refunded' ? kind : 'counter'}/${ttlMs}`;
    if (kind === 'refunded') await kv.add(key, -1, { timeoutMs });
    // A cluster stays at level 9 until every member has reported, and there a refunded counter stays permanent.
    const renewsRefunded = this.#shared.world.alive.some(
      ({ engine }) => (engine.replica?.machine.featureLevel ?? 0) >= featureLevels.counterTtls,
    );
    const { value, remainingMs } = await kv.add(key, 1, { ttlMs, restartTtl: kind === 'restart', timeoutMs });
    if (kind === 'refunded' && !renewsRefunded && remainingMs === undefined) return;
    const isNewTtl = kind === 'restart' || (kind === 'hit' && value === 1);
    if (remainingMs === undefined || remainingMs > ttlMs || (isNewTtl && remainingMs < ttlMs))
      this.#shared.world.report(`lease: the counter ${key} is at ${value}, and has ${remainingMs} ms left`);
  }

  async #putBurst(member: ClientHost): Promise<void> {
    const ttlMs = this.random.pick(timesToLive);
    await Promise.all(
      Array.from({ length: burstKeys }, (_, at) => this.#putWithTtl(member, `leased/burst/${at}`, ttlMs)),
    );
  }

  /** @param lease 0: none */
  async #put(member: ClientHost, lease: number | 'keep'): Promise<void> {
    const value = this.#newValue();
    this.#shared.world.leases.putting(value, { lease, untilMs: 0 });
    const timeoutMs = this.#waitLimitMs;
    const key = this.random.pick(keys);
    await this.#shared.kv(member).put(key, value, lease === 0 ? { timeoutMs } : { lease, timeoutMs });
  }

  async #delete(member: ClientHost): Promise<void> {
    const key = this.random.pick(keys);
    this.#shared.world.leases.deleting(key);
    await this.#shared.kv(member).delete(key, { timeoutMs: this.#waitLimitMs });
  }

  async #renew(): Promise<void> {
    const held = this.#ownHandles();
    if (held.length > 0) await this.random.pick(held).renew({ timeoutMs: this.#waitLimitMs });
  }

  /** Revokes through the handle, as on close, or as an operator who knows the id would. */
  async #revoke(): Promise<void> {
    const held = this.#ownHandles();
    if (held.length === 0) return;
    const handle = this.random.pick(held);
    this.#shared.world.leases.revoking(handle.id);
    await handle.revoke({ timeoutMs: this.#waitLimitMs });
  }

  /** The handles whose processes are running. */
  #ownHandles(): readonly Lease[] {
    this.#handles = this.#handles.filter(({ handle, member }) => !member.dead && !handle.signal.aborted);
    return this.#handles.filter(({ member }) => !member.process.paused).map(({ handle }) => handle);
  }

  /** Runs a request for a lease, which must not be reported as gone while it is promised to live. */
  async #expecting<T>(id: number, member: ClientHost, ask: () => Promise<T>): Promise<T> {
    const { world } = this.#shared;
    try {
      return await ask();
    } catch (error) {
      const gone = hasCode(error, 'ERR_LEASE_NOT_FOUND');
      // Results in a process that has just died do not count.
      if (gone && !member.dead && world.leases.owed(id)) world.report(`lease: a client was told that ${id} is gone`);
      throw error;
    }
  }

  #newValue(): string {
    return `${this.#name}.${this.#sequence++}`;
  }
}
