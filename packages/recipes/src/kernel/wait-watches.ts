import { onceAborted, type Kv } from '@coterie/kv';
import { follow } from './follow.js';
import { pauseOf } from './pacing.js';
import { State } from './states.js';
import { placeIn } from './unfenced.js';
import { WaitGroup, type Wait, type WaitLoop } from './wait-group.js';
import { sleep } from './waiting.js';

/** A wait has at most two targets, and by default a watch has at most 128. */
const groupWaitsMax = 64;
/** How long a group can be joined, so that it also fills if the waits begin one by one. */
const gatherMs = 20;

/**
 * The watches of one store's waits. With a watch for each of 20,000 waits, a client would reach its limit of streams,
 * and refuse those of the application. The waits cannot take turns instead, because the first ones may never end.
 */
class WaitWatches {
  /** Half of the streams that a client may open. While more waits than this are pending, new ones share watches. */
  aloneMax = 8_192;
  #pending = 0;
  /** The groups that can still be joined, by {@link groupName}. */
  readonly #gathering = new Map<string, WaitGroup<unknown>>();

  /** Resolves when the wait is over, the signal aborts or the store closes. */
  async follow<V>(kv: Kv<string, V>, wait: Wait<V>, loop: WaitLoop, signal: AbortSignal): Promise<void> {
    const state = new State<V>();
    const isCrowded = ++this.#pending > this.aloneMax;
    try {
      await pauseOf(kv);
      for await (const change of follow(kv, () => wait.targets, { ...loop, signal })) {
        // After a group has failed, the wait's own watch repeats what that has delivered.
        if (!change.isWhole && change.revision <= state.revision) continue;
        if (wait.isOver(state.apply(change))) return;
        // Only then does `follow` yield a state before it opens a watch.
        const canShare = change.isWhole && loop.since === 'now' && !signal.aborted;
        if (!isCrowded || !canShare) continue;
        const group = this.#groupFor(kv, wait, loop);
        const unlisten = onceAborted(signal, () => group.leave(wait));
        if (await group.join(wait, state).finally(unlisten)) return;
      }
    } finally {
      this.#pending--;
    }
  }

  #groupFor<V>(kv: Kv<string, V>, wait: Wait<V>, { clock }: WaitLoop): WaitGroup<V> {
    const name = groupName(kv, wait);
    const gathering = this.#gathering.get(name) as WaitGroup<V> | undefined;
    if (gathering !== undefined && gathering.size < groupWaitsMax) return gathering;
    const group = new WaitGroup<V>();
    this.#gathering.set(name, group);
    void sleep(gatherMs, clock, new AbortController().signal).then(() => {
      if (this.#gathering.get(name) === group) this.#gathering.delete(name);
      return group.run(kv);
    });
    return group;
  }
}

/** Equal for waits that can use each other's view. Keys begin with `~recipes/KIND/`, and each kind has one encoding. */
function groupName<V>(kv: Kv<string, V>, { targets: [first] }: Wait<V>): string {
  const [, kind] = (typeof first === 'string' ? first : first!.prefix).split('/', 2);
  return `${kind} ${placeIn(kv).namespace}`;
}

const byStore = new WeakMap<object, WaitWatches>();

export function waitWatchesOf<V>(kv: Kv<string, V>): WaitWatches {
  const { store } = placeIn(kv);
  const watches = byStore.get(store) ?? new WaitWatches();
  byStore.set(store, watches);
  return watches;
}
