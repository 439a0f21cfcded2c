import { Call, type CallKind } from './line.js';
import { hullOf, overlaps, type Target } from './targets.js';

/** A search compares at most this many targets. More are merged, which can make a call wait needlessly. */
const searchedMax = 500;
/** A target waits for at most this many calls directly. More are merged. */
const linksMax = 8;

/**
 * Pending calls, for finding those that overlap a key or range.
 *
 * Many calls are merged into one stand-in, which waits for them all and names one range around their targets. So a
 * burst needs time and memory in proportion to its size.
 */
export class CallIndex {
  readonly #calls = new Map<Call, readonly Target[]>();
  #targetCount = 0;

  add(call: Call, targets: readonly Target[]): void {
    if (targets.length === 0) return;
    this.delete(call);
    this.#calls.set(call, targets);
    this.#targetCount += targets.length;
  }

  delete(call: Call): void {
    if (this.#calls.size === 0) return;
    this.#targetCount -= this.#calls.get(call)?.length ?? 0;
    this.#calls.delete(call);
  }

  /** Makes a call wait for those that overlap its target. */
  holdBack(call: Call, target: Target): void {
    if (this.#calls.size === 0) return;
    if (this.#targetCount > searchedMax) this.#merge([...this.#calls.keys()], call.kind);
    let found: Call[] = [];
    for (const [earlier, targets] of this.#calls)
      if (targets.some((each) => overlaps(target, each))) found.push(earlier);
    if (found.length > linksMax) found = [this.#merge(found, call.kind)];
    for (const earlier of found) call.follow(earlier);
  }

  /** The stand-in is a call of its own, because the one that it is made for may be given up. */
  #merge(calls: readonly Call[], kind: CallKind): Call {
    const hull = hullOf(calls.flatMap((call) => this.#calls.get(call)!));
    const merged = new Call(kind, []);
    for (const call of calls) {
      merged.follow(call);
      this.delete(call);
    }
    this.add(merged, [hull]);
    // In a microtask, or a long chain of stand-ins would overflow the stack.
    void merged.turn().then(() => {
      this.delete(merged);
      merged.leaveLines();
    });
    return merged;
  }
}
