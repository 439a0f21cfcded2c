import { backoffDelay } from '@coterie/system';

/** This process's recent results for one instance. */
interface Record {
  readonly incarnation: number | undefined;
  failures: number;
  /** How often it was ejected. */
  times: number;
  untilMs: number;
}

/** Consecutive failures after which an instance is ejected. */
const failuresMax = 5;
const firstMs = 10_000;
const longestMs = 300_000;

/** Ejects instances that fail only for this process, or whose own checks have not noticed a failure yet. */
export class Outliers {
  readonly #records = new Map<string, Record>();
  readonly #incarnationOf: (id: string) => number | undefined;

  /** @param incarnationOf changes when another process takes over the id; undefined if the id is not registered */
  constructor(incarnationOf: (id: string) => number | undefined) {
    this.#incarnationOf = incarnationOf;
  }

  /**
   * @param mayEject whether enough other instances remain
   * @returns whether this result ejected the instance
   */
  report(id: string, ok: boolean, now: number, mayEject: () => boolean): boolean {
    const record = this.#recordOf(id);
    if (ok) {
      if (record === undefined) return false;
      record.failures = 0;
      // Its record is dropped once it has been back for as long as it was ejected.
      if (now > record.untilMs + this.#ejectionMs(record)) this.#records.delete(id);
      return false;
    }
    const incarnation = record?.incarnation ?? this.#incarnationOf(id);
    // The record of an id that is not registered would never be dropped.
    if (incarnation === undefined) return false;
    const failing = record ?? { incarnation, failures: 0, times: 0, untilMs: -Infinity };
    this.#records.set(id, failing);
    // Calls that were in flight at the ejection do not count.
    if (now < failing.untilMs || ++failing.failures < failuresMax || !mayEject()) return false;
    failing.failures = 0;
    failing.times++;
    failing.untilMs = now + this.#ejectionMs(failing);
    return true;
  }

  /** The time until which an instance is ejected. */
  untilMs(id: string): number {
    return this.#recordOf(id)?.untilMs ?? -Infinity;
  }

  /** Drops the records of removed instances. */
  prune(): void {
    for (const id of this.#records.keys()) this.#recordOf(id);
  }

  #recordOf(id: string): Record | undefined {
    const record = this.#records.get(id);
    if (record === undefined || record.incarnation === this.#incarnationOf(id)) return record;
    // A new process with the same id starts with a clean record.
    this.#records.delete(id);
    return undefined;
  }

  #ejectionMs({ times }: Record): number {
    return times === 0 ? 0 : backoffDelay(firstMs, longestMs, times - 1);
  }
}
