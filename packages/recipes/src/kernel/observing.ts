import { onceAborted, type EndlessOptions, type Kv } from '@coterie/kv';
import { endlessOptions } from './arguments.js';
import { loggerOf } from './background.js';
import { isLasting } from './errors.js';
import { statesOf, type State } from './states.js';
import type { RecipeClock } from './system-clock.js';

/** An observed prefix. */
export interface Observed<V> {
  readonly kv: Kv<string, V>;
  readonly prefix: string;
  readonly clock: RecipeClock;
}

/**
 * An iterator that ends when its signal aborts, and at once on `return()`. A plain generator's `return()` would wait
 * for a pending `next()`, possibly forever.
 *
 * @param also other signals that end it
 */
export function endless<T>(
  opts: EndlessOptions | undefined,
  make: (signal: AbortSignal) => AsyncGenerator<T, undefined>,
  ...also: readonly AbortSignal[]
): AsyncIterableIterator<T> {
  const over = new AbortController();
  const items = itemsOf(opts, make, also, over);
  return {
    next: () => items.next(),
    return() {
      over.abort();
      return items.return(undefined);
    },
    [Symbol.asyncIterator]() {
      return this;
    },
  };
}

async function* itemsOf<T>(
  opts: EndlessOptions | undefined,
  make: (signal: AbortSignal) => AsyncGenerator<T, undefined>,
  also: readonly AbortSignal[],
  over: AbortController,
): AsyncGenerator<T, undefined> {
  const { signal } = endlessOptions(opts);
  const ends = signal === undefined ? also : [signal, ...also];
  const unlisten = ends.map((end) => onceAborted(end, () => over.abort()));
  if (ends.some(({ aborted }) => aborted)) over.abort();
  try {
    return yield* make(over.signal);
  } finally {
    for (const take of unlisten) take();
  }
}

/**
 * Observes the keys under a prefix. The first state is at least as new as the call, and states never go back. A slow
 * reader skips to the newest.
 *
 * @param look returns the value to yield for a state, or undefined if nothing changed
 */
export function observing<V, S>(
  { kv, prefix, clock }: Observed<V>,
  opts: EndlessOptions | undefined,
  look: (entries: State<V>) => S | undefined,
): AsyncIterableIterator<S> {
  return endless(opts, async function* (signal) {
    const loop = { clock, signal, logger: loggerOf(kv), what: `observing ${prefix}`, isFatal: isLasting };
    for await (const entries of statesOf(kv, [{ prefix }], { ...loop, since: 'now' })) {
      const value = look(entries);
      if (value !== undefined) yield value;
    }
    return undefined;
  });
}
