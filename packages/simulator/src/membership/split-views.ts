import type { SeededRandom } from '@coterie/raft/testing';
import { shuffled } from '../faults/fault-family.js';
import type { Host } from './host.js';
import type { MembershipWorld } from './membership-world.js';

/** The split ends after this long. Peers forget an address that is no longer listed well before that. */
const splitMs = 15_000;
const pollEveryMs = 1;

/**
 * Two groups of hosts that see, and reach, only themselves and one shared peer. That peer first talks to one group.
 * Once it has promised, it receives only from the other group, which must not get a promise too.
 */
export class SplitViews {
  readonly #world: MembershipWorld;
  readonly #shared: Host;
  readonly #first: readonly Host[];
  readonly #second: readonly Host[];
  #phase: 'first' | 'second' | 'ended' = 'first';

  constructor(world: MembershipWorld, shared: Host, random: SeededRandom) {
    const others = shuffled(random, world.hosts).filter((host) => host !== shared);
    this.#world = world;
    this.#shared = shared;
    this.#first = others.slice(0, Math.ceil(others.length / 2));
    this.#second = others.slice(this.#first.length);
    world.counts.add('DNS views split');
    for (const one of [shared, ...this.#first]) {
      for (const other of this.#second) {
        world.cut(one.label, other.label);
        world.cut(other.label, one.label);
      }
    }
    this.#awaitPromise();
    world.time.schedule(splitMs, () => this.end());
  }

  /** The addresses that a host sees besides the shared peer's. Undefined after the split. */
  viewOf(host: Host): readonly string[] | undefined {
    if (this.#phase === 'ended') return undefined;
    const inFirst = host === this.#shared ? this.#phase === 'first' : this.#first.includes(host);
    return (inFirst ? this.#first : this.#second).map(({ url }) => url);
  }

  end(): void {
    if (this.#phase !== 'ended') this.#world.network.heal();
    this.#phase = 'ended';
  }

  #awaitPromise(): void {
    const world = this.#world;
    const { label, machine } = this.#shared;
    if (this.#phase === 'ended') return;
    if (machine.identity?.bootstrap?.promise === undefined) {
      world.time.schedule(pollEveryMs, () => this.#awaitPromise());
      return;
    }
    this.#phase = 'second';
    world.counts.add('shared peer changed sides');
    // The first group still receives the promise, so it can finish its bootstrap.
    for (const host of this.#first) world.cut(host.label, label);
    for (const host of this.#second) {
      const [one, other] = [world.links.get(label), world.links.get(host.label)];
      world.network.heal(one, other);
      world.network.heal(other, one);
    }
  }
}
