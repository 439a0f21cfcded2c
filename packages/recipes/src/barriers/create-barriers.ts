import type { AnyKv } from '@coterie/kv';
import { keyOf } from '../kernel/names.js';
import { checkInteger } from '../kernel/numbers.js';
import { ticketsOf } from '../kernel/queue.js';
import { sessionsOf, type SessionOptions } from '../kernel/sessions.js';
import { barrierAt, type Barrier } from './barrier.js';
import { StoredDoubleBarrier, type DoubleBarrier } from './double-barrier.js';
import { latchAt, type Latch, type LatchState } from './latch.js';

/** The most parties that one write can admit together. */
const partiesMax = 100;

/** Creates barriers and latches by name. Each method throws `ERR_INVALID_ARGUMENT` for an invalid name. */
export interface Barriers {
  /** Returns a barrier, which blocks waiters until it is released. */
  barrier(name: string): Barrier;
  /** Returns a reusable barrier that `count` parties (1 to 100) enter together and leave together. */
  doubleBarrier(name: string, count: number): DoubleBarrier;
  /** Returns a countdown latch, which opens once a given number of parties are done. */
  latch(name: string): Latch;
}

/**
 * Creates distributed barriers and latches on a store. Uses no resources until one is used.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 * @example
 * ```ts
 * import { createBarriers, type Kv } from 'coterie';
 *
 * export async function serveWhenAllAreWarm(kv: Kv, name: string): Promise<void> {
 *   const warm = createBarriers(kv).latch('warm');
 *   await warm.init(3);
 *   await warm.countDown(name);
 *   await warm.wait({ timeoutMs: 60_000 });
 * }
 * ```
 */
export function createBarriers(kv: AnyKv, opts?: SessionOptions): Barriers {
  const sessions = sessionsOf(kv, opts);
  return {
    barrier: (name) => barrierAt(kv.withEncoding({ key: 'utf8', value: 'utf8' }), keyOf('barrier', name), sessions),
    doubleBarrier(name, count) {
      checkInteger('count', count, 1, partiesMax);
      const prefix = `${keyOf('double-barrier', name)}/`;
      return new StoredDoubleBarrier({ kv: ticketsOf(kv), sessions, name: `barrier '${name}'`, prefix, count });
    },
    latch(name) {
      const states = kv.withEncoding<LatchState>({ value: 'json' }).withEncoding({ key: 'utf8' });
      const key = keyOf('latch', name);
      return latchAt(states, `latch '${name}'`, key, sessions.clock);
    },
  };
}
