import { CoterieError } from '@coterie/errors';
import type { Random } from '@coterie/raft';
import { type DiskStrike, flipSomeBit, SimulatedStop } from '@coterie/wal/testing';

/** The operations of a simulated ordered store that can fail. */
export type OrderedOperation = 'open' | 'read' | 'write' | 'sync' | 'destroy';

/**
 * Called for every operation of every store, and returns the fault to inject. `flip` corrupts one bit of a read;
 * `short` and `misdirect` have no effect. Batches are atomic, so no fault occurs within one.
 */
export type OrderedSaboteur = (operation: OrderedOperation) => DiskStrike | undefined;

/** Fault injection for the ordered stores of one simulated machine. */
export class ModelFaults {
  saboteur: OrderedSaboteur | undefined;
  readonly #random: Random;

  constructor(random: Random) {
    this.#random = random;
  }

  get active(): boolean {
    return this.saboteur !== undefined;
  }

  /** @throws CoterieError ERR_STORAGE; SimulatedStop */
  run<T>(operation: OrderedOperation, act: () => T): T {
    return this.#inject(this.saboteur?.(operation), operation, act);
  }

  /** A read's result with faults applied. @throws CoterieError ERR_CORRUPT, ERR_STORAGE; SimulatedStop */
  shown<T extends Uint8Array | undefined>(values: readonly T[]): readonly T[] {
    const strike = !this.active || values.length === 0 ? undefined : this.saboteur?.('read');
    if (strike?.kind === 'flip') return this.#flipped(values);
    return this.#inject(strike, 'read', () => values);
  }

  #inject<T>(strike: DiskStrike | undefined, operation: OrderedOperation, act: () => T): T {
    if (strike?.kind === 'error') {
      // A failed read counts as corruption.
      const code = operation === 'read' && strike.code === 'EIO' ? 'ERR_CORRUPT' : 'ERR_STORAGE';
      throw new CoterieError(code, { message: `${operation}: simulated ${strike.code}` });
    }
    if (strike?.kind !== 'stop') return act();
    if (strike.when === 'after') act();
    strike.struck();
    throw new SimulatedStop(`${operation}: the process died ${strike.when} it`);
  }

  #flipped<T extends Uint8Array | undefined>(values: readonly T[]): readonly T[] {
    const there = values.flatMap((value, at) => (value === undefined || value.length === 0 ? [] : [at]));
    const at = there[there.length === 0 ? 0 : this.#random.nextInt(there.length)];
    if (at === undefined) return values;
    const wrong = Uint8Array.from(values[at] as Uint8Array);
    flipSomeBit(wrong, this.#random);
    return values.with(at, wrong as T);
  }
}
