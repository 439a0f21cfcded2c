/** The initial and maximum balance. This many calls may be in flight to an instance when it dies. */
const savedMax = 100;

/** Limits retries to a share of the calls. Otherwise each retrying layer multiplies the load on a failing service. */
export class RetryBudget {
  readonly #share: number;
  #saved: number;

  constructor(share: number) {
    this.#share = share;
    this.#saved = share > 0 ? savedMax : 0;
  }

  /** Call this for each call. */
  earn(): void {
    this.#saved = Math.min(savedMax, this.#saved + this.#share);
  }

  /** @returns false if the budget is exhausted */
  spend(): boolean {
    if (this.#saved < 1) return false;
    this.#saved--;
    return true;
  }
}
