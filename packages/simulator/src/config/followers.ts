import type { SeededRandom } from '@coterie/raft/testing';
import type { ConfigClient } from '@coterie/recipes';
import type { SimWorld } from '../sim-world.js';
import { AssignmentChecks } from './assignment-checks.js';
import { instances, itemKeys } from './config-items.js';
import type { ConfigLedger } from './config-ledger.js';
import type { ConfigProcess } from './config-process.js';

/** An open client. */
export interface Follower {
  readonly app: ConfigProcess;
  readonly client: ConfigClient;
  /** Whether it reports its release to the store. */
  readonly listed: boolean;
  /** Checks what it shows now. */
  readonly observe: () => void;
}

const pollMs = 1000;

/** The clients and views that follow the namespace. Everything that they show is checked. */
export class Followers {
  readonly #world: SimWorld;
  readonly #ledger: ConfigLedger;
  readonly #checks: AssignmentChecks;
  readonly #open = new Set<Follower>();

  constructor(world: SimWorld, ledger: ConfigLedger) {
    this.#world = world;
    this.#ledger = ledger;
    this.#checks = new AssignmentChecks(world, ledger);
    world.counts.declare([
      'config client on a member',
      'config client on a remote client',
      'config view opened',
      'config listener called',
      'config client recovered from stale',
    ]);
  }

  /** The open clients of running processes. */
  get open(): readonly Follower[] {
    for (const follower of this.#open) if (follower.app.member.dead) this.#open.delete(follower);
    return [...this.#open];
  }

  /** Opens a client, which stays open until its process ends. */
  async add(app: ConfigProcess, random: SeededRandom): Promise<Follower> {
    const { counts } = this.#world;
    const instance = random.pick(instances);
    const who = `${instance.instanceId} at ${app.member.name}`;
    const listed = random.chance(0.2);
    const inOrder = this.#orderCheck(who);
    const client = await app.namespace.client({ ...instance, report: listed });
    counts.add(app.member.applied === undefined ? 'config client on a remote client' : 'config client on a member');
    const observe = (): void => {
      const { sequence, release } = client;
      inOrder(sequence);
      this.#checks.check({ who, instance, sequence, version: release?.version, get: (key) => client.get(key) });
    };
    observe();
    for (const key of itemKeys) {
      client.on(key, () => {
        counts.add('config listener called');
        observe();
      });
    }
    const follower = { app, client, listed, observe };
    this.#open.add(follower);
    void this.#poll(follower);
    return follower;
  }

  /** Follows with a client or a view for a while. */
  async visit(app: ConfigProcess, random: SeededRandom, ms: number): Promise<void> {
    if (random.chance(0.5)) return this.#view(app, ms);
    const follower = await this.add(app, random);
    await app.rest(ms);
    this.#open.delete(follower);
    await follower.client.close();
  }

  async #view(app: ConfigProcess, ms: number): Promise<void> {
    const inOrder = this.#orderCheck(`a view at ${app.member.name}`);
    await using view = await app.namespace.follow();
    this.#world.counts.add('config view opened');
    const observe = (): void => {
      const { sequence } = view;
      inOrder(sequence);
      for (const instance of instances) {
        const { release } = view.resolve(instance);
        const who = `${instance.instanceId} in a view at ${app.member.name}`;
        this.#checks.check({ who, instance, sequence, version: release?.version, get: (key) => release?.items[key] });
      }
    };
    observe();
    view.subscribe(observe);
    await app.rest(ms);
  }

  /** Listeners miss a change that should have switched the release and did not. */
  async #poll(follower: Follower): Promise<void> {
    const { app, client, observe } = follower;
    let { sequence, stale } = client;
    while (this.#open.has(follower) && !app.closing) {
      if (client.sequence !== sequence) observe();
      if (stale && !client.stale) this.#world.counts.add('config client recovered from stale');
      ({ sequence, stale } = client);
      await app.rest(pollMs);
    }
  }

  /** A follower starts with every change that was applied before it was opened, and never goes back. */
  #orderCheck(who: string): (sequence: number) => void {
    let last = this.#ledger.sequence;
    return (sequence) => {
      if (sequence < last) this.#world.report(`config order: ${who} shows change ${sequence} after ${last}`);
      last = sequence;
      this.#world.note(`${who} ${sequence}`);
    };
  }
}
