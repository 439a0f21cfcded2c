import type { ConfState } from '@coterie/raft';
import { quorumsIntersect } from './quorums.js';

/** Checks that all members have the same configurations, and that consecutive quorums intersect (thesis §4). */
export class ConfChecks {
  readonly #report: (problem: string) => void;
  readonly #history: { readonly index: number; readonly conf: ConfState; readonly text: string }[] = [];

  constructor(report: (problem: string) => void) {
    this.#report = report;
  }

  /** @param index of the change, or of a snapshot that includes it */
  inForce(name: string, index: number, conf: ConfState): void {
    const text = JSON.stringify(conf);
    const last = this.#history.at(-1);
    if (last === undefined || index > last.index) {
      // A snapshot after the last change repeats its configuration.
      if (last?.text === text) return;
      if (last !== undefined && !quorumsIntersect(last.conf, conf)) {
        this.#report(`configurations: quorums of ${last.text} at ${last.index} and ${text} at ${index} need not meet`);
      }
      this.#history.push({ index, conf, text });
      return;
    }
    const known = this.#history.findLast((change) => change.index <= index);
    if (known !== undefined && known.text !== text)
      this.#report(`configurations: ${name} has ${text} at ${index}, where ${known.text} is in force`);
  }
}
