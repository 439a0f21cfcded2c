import { CoterieError } from '@coterie/errors';
import { onceAborted, type AnyKv, type EndlessOptions, type Kv } from '@coterie/kv';
import { endlessOptions } from './arguments.js';
import { loggerOf } from './background.js';
import { isLasting } from './errors.js';
import { isClosed, nextTurn } from './pacing.js';
import { isOpenPeer, onFailure, rejectLater } from './peer-failure.js';
import { statesOf, type State } from './states.js';
import type { RecipeClock } from './system-clock.js';

/** An observed prefix. */
export interface Observed<V> {
  readonly kv: Kv<string, V>;
  readonly prefix: string;
  readonly clock: RecipeClock;
}

type Make<T> = (signal: AbortSignal) => AsyncGenerator<T, undefined>;

/** What ends an iterator, besides its options and `return()`. */
interface Ends {
  /** Signals that end it quietly. */
  readonly also?: AbortSignal | undefined;
  /** It throws if this store is a peer that fails or is removed. Without it, the iterator goes on until closing. */
  readonly failsWith?: AnyKv | undefined;
}

/**
 * An iterator that ends when its signal aborts, and at once on `return()`. A plain generator's `return()` would wait
 * for a pending `next()`, possibly forever.
 */
export function endless<T>(
  kv: AnyKv,
  opts: EndlessOptions | undefined,
  make: Make<T>,
  ends: Ends,
): AsyncIterableIterator<T> {
  const over = new AbortController();
  const items = itemsOf(kv, opts, make, ends, over);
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
  kv: AnyKv,
  opts: EndlessOptions | undefined,
  make: Make<T>,
  { also, failsWith }: Ends,
  over: AbortController,
): AsyncGenerator<T, undefined> {
  const { signal } = endlessOptions(opts);
  const ends = [signal, also].filter((end) => end !== undefined);
  const unlisten = ends.map((end) => onceAborted(end, () => over.abort()));
  if (ends.some(({ aborted }) => aborted)) over.abort();
  let failure: CoterieError | undefined;
  const fail = (error: CoterieError): void => {
    if (!over.signal.aborted) failure = error;
    over.abort();
  };
  if (failsWith !== undefined) unlisten.push(onFailure(failsWith, fail));
  try {
    yield* make(over.signal);
    if (isClosed(kv)) await nextTurn(kv);
    if (failsWith === undefined) return undefined;
    if (!over.signal.aborted && isOpenPeer(failsWith))
      failure = new CoterieError('ERR_CLOSED', { message: 'the peer has stopped: peer.closed has the cause' });
    return failure === undefined ? undefined : await rejectLater(failsWith, failure);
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
  const values: Make<S> = async function* (signal) {
    const loop = { clock, signal, logger: loggerOf(kv), what: `observing ${prefix}`, isFatal: isLasting };
    for await (const entries of statesOf(kv, [{ prefix }], { ...loop, since: 'now' })) {
      const value = look(entries);
      if (value !== undefined) yield value;
    }
    return undefined;
  };
  return endless(kv, opts, values, { failsWith: kv });
}
