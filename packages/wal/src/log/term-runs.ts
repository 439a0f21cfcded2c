interface Run {
  readonly from: number;
  readonly term: number;
}

/** A log's index range and terms, stored as one record per change of term. */
export class TermRuns {
  #runs: Run[] = [];
  #last = 0;

  get list(): readonly Run[] {
    return this.#runs;
  }

  /** The first index; undefined where there is none. */
  get first(): number | undefined {
    return this.#runs[0]?.from;
  }

  /** The last index; meaningless where there is none. */
  get last(): number {
    return this.#last;
  }

  /** Undefined for an index outside the log. */
  termAt(index: number): number | undefined {
    return index > this.#last ? undefined : this.#runs.findLast(({ from }) => from <= index)?.term;
  }

  /** Records an entry, which replaces the one at its index and all later ones. */
  put(index: number, term: number): void {
    while (this.#runs.length > 0 && this.#runs.at(-1)!.from >= index) this.#runs.pop();
    if (this.#runs.at(-1)?.term !== term) this.#runs.push({ from: index, term });
    this.#last = index;
  }

  clear(): void {
    this.#runs = [];
  }
}
