/** The observations of a histogram up to one moment. */
export interface HistogramValue {
  /** The number of observations up to and including each bound. The last bucket, `+Inf`, is `count`. */
  readonly buckets: readonly { readonly le: number; readonly count: number }[];
  readonly count: number;
  readonly sum: number;
}

/** A histogram with fixed buckets. Recording allocates nothing. */
export class Histogram {
  readonly #bounds: readonly number[];
  readonly #counts: Float64Array;
  #sum = 0;

  /** @param bounds the buckets' inclusive upper bounds, ascending */
  constructor(bounds: readonly number[]) {
    this.#bounds = bounds;
    this.#counts = new Float64Array(bounds.length + 1);
  }

  record(value: number): void {
    const bounds = this.#bounds;
    let at = 0;
    while (at < bounds.length && value > bounds[at]!) at++;
    this.#counts[at]!++;
    this.#sum += value;
  }

  value(): HistogramValue {
    let count = 0;
    const buckets = this.#bounds.map((le, at) => ({ le, count: (count += this.#counts[at]!) }));
    return { buckets, count: count + this.#counts[buckets.length]!, sum: this.#sum };
  }
}
