/**
 * Runs a suspect, an item that may have crashed a process, while this process holds no other item. Items that were lost
 * together are claimed together again, so one that crashes every process would use up the attempts of all.
 */
export class Isolation<T> {
  /** The claims of this process, by item. The owner deletes those that have ended. */
  readonly held = new Map<string, T>();
  #suspect: string | undefined;

  /** How many items to consider for a claim, if `next` is the first. While suspects come, each is read only once. */
  limit(next: string | undefined): number {
    if (this.#suspect === undefined) return Infinity;
    return this.held.has(this.#suspect) || (next === this.#suspect && this.held.size > 0) ? 0 : 1;
  }

  /** Returns the candidates to claim now. */
  admit<C extends { readonly id: string; readonly isSuspect: boolean }>(candidates: readonly C[]): readonly C[] {
    const [first] = candidates;
    this.#suspect = first?.isSuspect === true ? first.id : undefined;
    if (this.#suspect === undefined) return candidates.filter(({ isSuspect }) => !isSuspect);
    return candidates.slice(0, this.held.size === 0 ? 1 : 0);
  }
}
