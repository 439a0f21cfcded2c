import { PeerHandle } from '@coterie/peer';
import type { SeededRandom } from '@coterie/raft/testing';
import type { SimMember } from '../sim-member.js';
import type { OperationsWorld, Settings } from './operations-world.js';

/** The pause before a failed call is repeated. */
export const retryMs = 100;
const callTimeoutMs = 5000;

/**
 * The steps that runbooks consist of. Each is repeated until it succeeds, whatever crashes meanwhile. The operator
 * decides only by what the public API reports.
 */
export class Steps {
  /** The machines that the operator counts as members. */
  members: readonly string[] = [];
  /** What the operator is waiting for, for a failure report. */
  pending = '';
  readonly #world: OperationsWorld;
  readonly #random: SeededRandom;

  constructor(world: OperationsWorld, random: SeededRandom) {
    this.#world = world;
    this.#random = random;
  }

  get spare(): string {
    return this.#random.pick(this.#world.names.filter((name) => !this.members.includes(name)));
  }

  /** Keeps `cluster.join` current. A sole founder needs it too, or it would bootstrap again after losing its disk. */
  setMembers(members: readonly string[]): void {
    this.members = members;
    for (const name of members) {
      const { listed, join } = this.#world.settings.get(name)!;
      const others = members.filter((other) => other !== name);
      if (others.length > 0 && (join !== undefined || !others.some((other) => listed.includes(other))))
        this.#configure(name, { join: others });
    }
  }

  start(name: string, changes: Partial<Settings> = {}): void {
    this.#configure(name, changes);
    this.#world.supervised.add(name);
    this.#world.bootIfDown(name);
  }

  kill(name: string, how: 'kill' | 'power' = this.#random.pick(['kill', 'power'] as const)): void {
    this.#world.supervised.delete(name);
    this.#world.die(name, how);
  }

  /** Usually with `close()`. */
  async stop(name: string): Promise<void> {
    const member = this.#world.running.get(name);
    this.#world.supervised.delete(name);
    this.pending = `close() at ${name}`;
    if (member !== undefined && this.#random.chance(0.7)) await this.#world.attempt(member, member.engine.close());
    this.kill(name);
  }

  /** Calls the current process of one of these machines, until a call succeeds. */
  async call<T>(what: string, names: readonly string[], call: (member: SimMember) => Promise<T>): Promise<T> {
    for (;;) {
      const name = this.#random.pick(names);
      const member = this.#world.running.get(name);
      this.pending = `${what} at ${name}`;
      const result = member && (await this.#world.attempt(member, call(member)));
      if (result !== undefined) return result.value;
      await this.#world.sleep(retryMs);
    }
  }

  async ready(name: string): Promise<void> {
    await this.call('ready()', [name], ({ engine }) => engine.ready(null, { timeoutMs: callTimeoutMs }));
  }

  /** Starts a new member with an empty directory and `cluster.join`. */
  async add(name = this.spare): Promise<void> {
    const [first, second] = this.members;
    // A sole founder admits no voter without `join`.
    if (first !== undefined && second === undefined) {
      await this.stop(first);
      this.start(first, { join: [name] });
    }
    this.#world.empty(name);
    this.start(name, { listed: [], join: this.members });
    await this.ready(name);
    this.setMembers([...this.members, name]);
  }

  /** Starts a stopped member with an empty directory. */
  async replaceDisk(name: string): Promise<void> {
    this.#world.empty(name);
    this.start(name);
    await this.ready(name);
    this.#world.counts.add('disk replaced');
  }

  async remove(name: string): Promise<void> {
    this.setMembers(this.members.filter((other) => other !== name));
    await this.call(`members.remove('${name}')`, this.members, ({ engine }) =>
      engine.changeMembers({ kind: 'remove', name }, { timeoutMs: callTimeoutMs }),
    );
  }

  /** If `leave()` fails or its process crashes, the operator removes the member instead. */
  async leave(name: string): Promise<void> {
    const world = this.#world;
    const member = world.running.get(name);
    world.supervised.delete(name);
    this.pending = `leave() at ${name}`;
    const left = member && (await world.attempt(member, handleOf(member).leave({ timeoutMs: callTimeoutMs })));
    world.counts.add(left === undefined ? 'leave() failed' : 'member left');
    this.kill(name);
    if (left === undefined) await this.remove(name);
    else this.setMembers(this.members.filter((other) => other !== name));
  }

  #configure(name: string, changes: Partial<Settings>): void {
    const { settings } = this.#world;
    settings.set(name, { ...settings.get(name)!, ...changes });
  }
}

/** The `Peer` that an application holds, which has the steps of `leave()`. */
export function handleOf({ name, engine, process }: SimMember): PeerHandle {
  const ignore = (): void => undefined;
  const parts = { limits: {}, closeTimeoutMs: callTimeoutMs, onHandlerError: ignore, keepAlive: ignore };
  const kv = { clock: { ...process.clock, forCalls: process.clock }, scheduler: process.turns };
  return new PeerHandle({ ...parts, kv, name, engine, initial: engine.status });
}
