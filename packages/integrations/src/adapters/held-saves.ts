import type { Kv } from '@coterie/kv';
import { TaskScope } from '@coterie/recipes/runtime';
import type { CallOrder } from './call-order.js';

/** A write that is skipped if the stored state makes it unnecessary. */
export interface Save<Stored> {
  isNeeded(stored: Stored): boolean;
  write(): Promise<unknown>;
}

interface Held<Stored> {
  /** The last save wins, so it replaces an earlier one that still waits. */
  save: Save<Stored>;
  readonly done: Promise<unknown>;
  /** Settles `done` like the outcome. Only the first call counts. */
  readonly end: (outcome: (save: Save<Stored>) => unknown) => void;
}

/**
 * Saves that wait for a read of their key. A later write must not overtake them, and should not wait either. So it
 * first calls {@link send}, which writes without the read's result, as closing the `Kv` does.
 */
export class HeldSaves<Stored> {
  readonly #kv: Kv;
  readonly #order: CallOrder;
  readonly #held = new Map<string, Held<Stored>>();

  constructor(kv: Kv, order: CallOrder) {
    this.#kv = kv;
    this.#order = order;
  }

  /** Resolves when the save, or one that has replaced it, is written or has proved unnecessary. */
  hold(key: string, read: () => Promise<Stored>, save: Save<Stored>): Promise<unknown> {
    const earlier = this.#held.get(key);
    if (earlier !== undefined) return Object.assign(earlier, { save }).done;
    const scope = new TaskScope(() => this.send(key)).closeWith(this.#kv, 'resources');
    let resolve!: (outcome: unknown) => void;
    const done = new Promise((given) => (resolve = given));
    const end: Held<Stored>['end'] = (outcome) => {
      if (this.#held.get(key) !== held) return;
      this.#held.delete(key);
      scope.detach();
      resolve(new Promise((settle) => settle(outcome(held.save))));
    };
    const held = { save, done, end };
    this.#held.set(key, held);
    const reading = this.#order.run('read', [key], read);
    reading.then(
      (stored) => end((last) => last.isNeeded(stored) && last.write()),
      () => end(() => reading),
    );
    // Later reads wait for it as for any write.
    this.#order.run('write', [key], () => done).catch(() => undefined);
    return done;
  }

  /** Writes at once what is held for a key, or for all keys. */
  send(key?: string): void {
    for (const each of key === undefined ? this.#held.keys() : [key]) this.#held.get(each)?.end((save) => save.write());
  }
}
