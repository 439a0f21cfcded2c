import type { KeyRange } from '../../command/binary-key.js';
import { RangeTree } from '../../command/range-tree.js';
import { Call, type CallKind } from './line.js';
import { hullOf, rangeOf, type Target } from './targets.js';

/** A target waits for at most this many calls directly. More are merged. */
const linksMax = 8;

/** The calls that name one target. */
interface Entry {
  readonly range: KeyRange;
  readonly calls: Set<Call>;
}

/**
 * Pending calls, for finding those that overlap a key or range.
 *
 * If a search finds many, they are merged into one stand-in, which waits for them all and names one range around what
 * was found. So a burst needs time and memory roughly in proportion to its size.
 */
export class CallIndex {
  /** Calls enter the tree at the next search, and most end before that. */
  readonly #recent = new Map<Call, readonly Target[]>();
  readonly #indexed = new Map<Call, readonly Target[]>();
  readonly #tree = new RangeTree<Entry>();

  /** A call is added at most once. */
  add(call: Call, targets: readonly Target[]): void {
    if (targets.length > 0) this.#recent.set(call, targets);
  }

  delete(call: Call): void {
    if (this.#recent.size > 0 && this.#recent.delete(call)) return;
    if (this.#indexed.size === 0) return;
    for (const target of this.#indexed.get(call) ?? []) {
      const entry = this.#tree.get(rangeOf(target));
      if (entry?.calls.delete(call) === true && entry.calls.size === 0) this.#tree.delete(entry.range);
    }
    this.#indexed.delete(call);
  }

  /** Makes a call wait for those that overlap its target. */
  holdBack(call: Call, target: Target): void {
    if (this.#recent.size > 0) this.#indexRecent();
    if (this.#indexed.size === 0) return;
    const found = this.#tree.overlapping(rangeOf(target));
    if (found.reduce((sum, { calls }) => sum + calls.size, 0) > linksMax) call.follow(this.#merge(found, call.kind));
    else for (const { calls } of found) for (const earlier of calls) call.follow(earlier);
  }

  #indexRecent(): void {
    for (const [call, targets] of this.#recent) {
      this.#indexed.set(call, targets);
      for (const range of targets.map(rangeOf)) {
        const entry = this.#tree.get(range);
        if (entry === undefined) this.#tree.add(range, { range, calls: new Set([call]) });
        else entry.calls.add(call);
      }
    }
    this.#recent.clear();
  }

  /** The stand-in is a call of its own, because the one that it is made for may be given up. */
  #merge(entries: readonly Entry[], kind: CallKind): Call {
    const merged = new Call(kind, []);
    for (const { range, calls } of entries) {
      for (const call of calls) merged.follow(call);
      this.#tree.delete(range);
    }
    this.add(merged, [hullOf(entries.map(({ range }) => range))]);
    // In a microtask, or a long chain of stand-ins would overflow the stack.
    void merged.turn().then(() => {
      this.delete(merged);
      merged.leaveLines();
    });
    return merged;
  }
}
