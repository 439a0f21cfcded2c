import type { Probe, Verdict } from './check.js';

const order: readonly Verdict[] = ['passing', 'warning', 'critical'];

/** The worst verdict, or `passing` if there is none. */
export function worst(verdicts: Iterable<Verdict>): Verdict {
  let found = 0;
  for (const verdict of verdicts) found = Math.max(found, order.indexOf(verdict));
  return order[found]!;
}

/** The status of one check, with hysteresis, so that a single outlier changes nothing. */
export class Health {
  readonly #limits: Pick<Probe, 'rise' | 'fall'>;
  #verdict: Verdict | undefined;
  /** Consecutive results that were better, or worse, than the status. */
  #streak: { readonly better: boolean; count: number } | undefined;

  constructor(limits: Pick<Probe, 'rise' | 'fall'>) {
    this.#limits = limits;
  }

  /** Critical before the first result, so that an unverified instance gets no requests. */
  get verdict(): Verdict {
    return this.#verdict ?? 'critical';
  }

  /** @returns whether the status changed */
  take(answer: Verdict): boolean {
    if (this.#verdict === undefined || answer === this.#verdict) {
      const isNew = this.#verdict === undefined;
      this.#verdict = answer;
      this.#streak = undefined;
      return isNew;
    }
    const better = order.indexOf(answer) < order.indexOf(this.#verdict);
    if (this.#streak?.better !== better) this.#streak = { better, count: 0 };
    if (++this.#streak.count < (better ? this.#limits.rise : this.#limits.fall)) return false;
    this.#verdict = answer;
    this.#streak = undefined;
    return true;
  }
}
