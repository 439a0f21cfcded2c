import type { RawEvent } from '@coterie/kv';
import type { InstanceStatus } from '@coterie/recipes';
import { changeOf } from '../checks/change-log.js';
import type { SimWorld } from '../sim-world.js';

/** An instance as it is stored, and as a client sees it. */
export interface ShownInstance {
  readonly status: InstanceStatus;
  readonly meta: { readonly nth: number };
}

/** All instances of one service from a revision on. */
interface State {
  readonly revision: number;
  readonly instances: ReadonlyMap<string, ShownInstance>;
  readonly text: string;
}

/** The committed history of one service's instances, identified by their registration numbers. */
export class InstanceLedger {
  readonly service: string;
  readonly #prefix: string;
  readonly #states: State[] = [{ revision: 0, instances: new Map(), text: '' }];
  /** Registrations that have left the store at some time. */
  readonly #gone = new Set<number>();
  /** Registrations that must no longer be picked. */
  readonly #drained = new Set<number>();

  constructor(world: SimWorld, service: string) {
    this.service = service;
    this.#prefix = `~recipes/service/${encodeURIComponent(service)}/`;
    world.events.on('revision', (revision, events) => this.#shown(revision, events));
  }

  /** Whether the store has a registration, as far as is known. */
  has(nth: number): boolean {
    return [...this.#states.at(-1)!.instances.values()].some(({ meta }) => meta.nth === nth);
  }

  /** Whether a registration was removed and has returned. */
  cameBack(nth: number): boolean {
    return this.has(nth) && this.#gone.has(nth);
  }

  drained(nth: number): void {
    this.#drained.add(nth);
  }

  isDrained(nth: number): boolean {
    return this.#drained.has(nth);
  }

  /** A registration's last status up to a revision, even if it has since been removed. */
  lastStatus(nth: number, until: number): InstanceStatus | undefined {
    for (let at = this.#at(until); at > 0; at--)
      for (const { meta, status } of this.#states[at]!.instances.values()) if (meta.nth === nth) return status;
    return undefined;
  }

  /** Every status that a registration had since a revision. */
  statusesSince(nth: number, since: number): ReadonlySet<InstanceStatus> {
    const statuses = new Set<InstanceStatus>();
    for (let at = this.#at(since); at < this.#states.length; at++)
      for (const { meta, status } of this.#states[at]!.instances.values()) if (meta.nth === nth) statuses.add(status);
    return statuses;
  }

  /** @returns the index of the first state at or after `from` that equals `shown`, if there is one */
  find(shown: readonly ShownInstance[], from: number): number | undefined {
    const text = textOf(shown);
    for (let at = from; at < this.#states.length; at++) if (this.#states[at]!.text === text) return at;
    return undefined;
  }

  /** The index of the state at a revision. */
  #at(revision: number): number {
    return this.#states.findLastIndex((state) => state.revision <= revision);
  }

  #shown(revision: number, events: readonly RawEvent[]): void {
    const instances = new Map(this.#states.at(-1)!.instances);
    let changed = false;
    for (const event of events) {
      const { key, value } = changeOf(event, revision);
      if (!key.startsWith(this.#prefix)) continue;
      changed = true;
      const before = instances.get(key);
      if (value === undefined) instances.delete(key);
      else instances.set(key, JSON.parse(value) as ShownInstance);
      const after = instances.get(key);
      if (before !== undefined && before.meta.nth !== after?.meta.nth) this.#gone.add(before.meta.nth);
    }
    if (!changed) return;
    const inOrder = [...instances].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, instance]) => instance);
    this.#states.push({ revision, instances, text: textOf(inOrder) });
  }
}

const textOf = (instances: readonly ShownInstance[]): string =>
  instances.map(({ meta, status }) => `${meta.nth} ${status}`).join(', ');
