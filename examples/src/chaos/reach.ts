/** A time, in ns since the run began. */
export interface Span {
  readonly from: number;
  readonly to: number;
}

/** Who runs and who reaches whom, and from that when there was no majority of members that all reach each other. */
export class Reach {
  #names: readonly string[];
  readonly #now: () => number;
  readonly #up = new Set<string>();
  readonly #cut = new Set<string>();
  readonly #outages: { readonly from: number; to: number }[] = [];

  constructor(names: readonly string[], now: () => number) {
    this.#names = names;
    this.#now = now;
    this.#look();
  }

  /** Times without such a majority; the last one may go on for ever. */
  get outages(): readonly Span[] {
    return this.#outages;
  }

  /** The membership has changed. */
  members(names: readonly string[]): void {
    this.#names = names;
    this.#look();
  }

  /** @param is whether the member runs, listens and is not stopped */
  up(name: string, is: boolean): void {
    if (is) this.#up.add(name);
    else this.#up.delete(name);
    this.#look();
  }

  /** @param is whether what one sends reaches the other */
  reaches(from: string, to: string, is: boolean): void {
    if (is) this.#cut.delete(`${from} ${to}`);
    else this.#cut.add(`${from} ${to}`);
    this.#look();
  }

  #look(): void {
    const last = this.#outages.at(-1);
    const out = last !== undefined && last.to === Infinity;
    const majority = this.#together([], this.#names) > this.#names.length / 2;
    if (out && majority) last.to = this.#now();
    if (!out && !majority) this.#outages.push({ from: this.#now(), to: Infinity });
  }

  /** How many at most can be chosen that all reach each other: of a few names, so every choice is tried. */
  #together(chosen: readonly string[], left: readonly string[]): number {
    const [name, ...others] = left;
    if (name === undefined) return chosen.length;
    const without = this.#together(chosen, others);
    const fits = chosen.every((each) => !this.#cut.has(`${each} ${name}`) && !this.#cut.has(`${name} ${each}`));
    return this.#up.has(name) && fits ? Math.max(without, this.#together([...chosen, name], others)) : without;
  }
}
