import { onceAborted, type Kv } from '@coterie/kv';
import { nextTurn, pauseOf } from './pacing.js';
import { statesOf } from './states.js';
import { placeIn } from './unfenced.js';
import { WaitGroup, type Wait, type WaitLoop } from './wait-group.js';

/**
 * So many waits may be reading their first state, each by itself. Further ones share a watch. That is only for bursts,
 * because a group gets its first state a round trip later, when the caller's next writes may have changed it.
 */
const startingMax = 128;
/** A wait has at most two targets, and by default a watch has at most 128. */
const groupWaitsMax = 64;

/**
 * The watches of one store's waits. With two reads and a watch for each of 20,000 waits, a client would reach its
 * limits of open calls and streams, and refuse the application's other calls. The waits cannot take turns instead,
 * because one that starts late can miss its state, such as a job's result that has expired.
 */
class WaitWatches {
  readonly #starting = new Set<object>();
  /** The groups that can still be joined, by {@link groupName}. */
  readonly #gathering = new Map<string, WaitGroup<unknown>>();

  /** Resolves when the wait is over, the signal aborts or the store closes. */
  async follow<V>(kv: Kv<string, V>, wait: Wait<V>, loop: WaitLoop, signal: AbortSignal): Promise<void> {
    if (this.#starting.size >= startingMax) {
      const group = this.#groupFor(kv, wait, loop);
      onceAborted(signal, () => group.leave(wait));
      if (await group.join(wait)) return;
    }
    this.#starting.add(wait);
    try {
      for await (const state of statesOf(kv, wait.targets, { ...loop, signal })) {
        this.#starting.delete(wait);
        if (wait.isOver(state)) return;
      }
    } finally {
      this.#starting.delete(wait);
    }
  }

  #groupFor<V>(kv: Kv<string, V>, wait: Wait<V>, loop: WaitLoop): WaitGroup<V> {
    const name = groupName(kv, wait, loop);
    const gathering = this.#gathering.get(name) as WaitGroup<V> | undefined;
    if (gathering !== undefined && gathering.size < groupWaitsMax) return gathering;
    const group = new WaitGroup<V>();
    this.#gathering.set(name, group);
    void this.#run(name, group, kv, loop);
    return group;
  }

  async #run<V>(name: string, group: WaitGroup<V>, kv: Kv<string, V>, loop: WaitLoop): Promise<void> {
    await nextTurn(kv);
    await pauseOf(kv);
    if (this.#gathering.get(name) === group) this.#gathering.delete(name);
    await group.run(kv, loop);
  }
}

/** Equal for waits that can use each other's view. Keys begin with `~recipes/KIND/`, and each kind has one encoding. */
function groupName<V>(kv: Kv<string, V>, { targets: [first] }: Wait<V>, { since }: WaitLoop): string {
  const [, kind] = (typeof first === 'string' ? first : first!.prefix).split('/', 2);
  return `${since} ${kind} ${placeIn(kv).namespace}`;
}

const byStore = new WeakMap<object, WaitWatches>();

export function waitWatchesOf<V>(kv: Kv<string, V>): Pick<WaitWatches, 'follow'> {
  const { store } = placeIn(kv);
  const watches = byStore.get(store) ?? new WaitWatches();
  byStore.set(store, watches);
  return watches;
}
