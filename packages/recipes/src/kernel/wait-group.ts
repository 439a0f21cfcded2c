import type { Kv } from '@coterie/kv';
import type { Change, Following } from './follow.js';
import type { State } from './states.js';

/** One key, or all keys with a prefix. */
export type Target = string | { readonly prefix: string };

/** A caller that waits for a state of some keys. */
export interface Wait<V> {
  readonly targets: readonly Target[];
  /** Gets the first state of its targets, and each change of them. @returns whether the wait is over */
  isOver(state: State<V>): boolean;
}

/** How a wait's keys are followed. */
export type WaitLoop = Omit<Following, 'signal'>;

interface Member<V> {
  readonly state: State<V>;
  readonly end: (isOver: boolean) => void;
  readonly fail: (error: unknown) => void;
}

const covers = (target: Target, key: string): boolean =>
  typeof target === 'string' ? key === target : key.startsWith(target.prefix);

/**
 * Waits that share one watch until the last of them has left. Each has read its own first state, and gets every change
 * after that revision. So it sees the same states as with a watch of its own, however late this one opens.
 */
export class WaitGroup<V> {
  readonly #members = new Map<Wait<V>, Member<V>>();
  #empty: AbortController | undefined;

  get size(): number {
    return this.#members.size;
  }

  /**
   * Call it only before {@link run}.
   *
   * @returns true once the wait is over or has left, and false if it must go on alone
   */
  join(wait: Wait<V>, state: State<V>): Promise<boolean> {
    return new Promise((end, fail) => this.#members.set(wait, { state, end, fail }));
  }

  leave(wait: Wait<V>): void {
    this.#members.get(wait)?.end(true);
    this.#members.delete(wait);
    if (this.size === 0) this.#empty?.abort();
  }

  async run(kv: Kv<string, V>): Promise<void> {
    if (this.size === 0) return;
    this.#empty = new AbortController();
    const anyOf = [...this.#members.keys()].flatMap((wait) => wait.targets);
    const fromRevision = Math.min(...[...this.#members.values()].map(({ state }) => state.revision)) + 1;
    try {
      await using watch = kv.watch({ anyOf }, { fromRevision, signal: this.#empty.signal });
      for await (const { revision, events } of watch) this.#deliver({ isWhole: false, revision, events });
    } catch {
      // The error may concern a single wait, such as a key that it may not read. That one meets it again by itself.
    }
    for (const { end } of this.#members.values()) end(false);
    this.#members.clear();
  }

  #deliver(change: Change<V>): void {
    for (const [wait, { state, fail }] of this.#members) {
      const events = change.events.filter(({ entry }) => wait.targets.some((target) => covers(target, entry.key)));
      if (change.revision <= state.revision || events.length === 0) continue;
      try {
        if (!wait.isOver(state.apply({ ...change, events }))) continue;
      } catch (error) {
        fail(error);
      }
      this.leave(wait);
    }
  }
}
