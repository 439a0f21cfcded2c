/** Counts named events. A fault that never fired is untested, so names are declared in advance and a 0 is visible. */
export class SimCounts {
  readonly #counts = new Map<string, number>();

  declare(names: readonly string[]): void {
    for (const name of names) if (!this.#counts.has(name)) this.#counts.set(name, 0);
  }

  /** For a world that does not run the static world's clients and faults, and so declares its own events. */
  clear(): void {
    this.#counts.clear();
  }

  add(name: string, times = 1): void {
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + times);
  }

  of(name: string): number {
    return this.#counts.get(name) ?? 0;
  }

  /** In order of declaration. */
  get all(): Readonly<Record<string, number>> {
    return Object.fromEntries(this.#counts);
  }
}
