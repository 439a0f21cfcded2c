import type { CoterieError } from '@coterie/errors';
import type { BinaryKey, KeyRange } from '../../command/binary-key.js';
import { inRange } from '../../command/key-range.js';
import type { WriteRequest } from '../../command/operation.js';
import type { CallIndex } from './call-index.js';
import { Line, type Call } from './line.js';
import { changedBy, overlaps, type Target } from './targets.js';

/** A read waits for all writes of its run rather than search more than this many. So a burst is not quadratic. */
const searchedMax = 500;
/** How many microtasks may lie between an answer and its caller's next call, for `separate` to work. */
const resumeDepth = 16;
const resolved = Promise.resolve();

/** Resolves when some writes have ended, with their newest revision. That is `Infinity` if one of them has none. */
type Ended = Promise<number>;

/** A write, or a call of several steps on a key. */
interface Written {
  readonly what: WriteRequest | BinaryKey;
  readonly result: Promise<{ readonly revision: number }>;
}

const endOf = (result: Written['result']): Ended =>
  result.then(
    ({ revision }) => revision || Infinity,
    () => Infinity,
  );

async function endOfAll(ends: readonly Ended[]): Ended {
  let newest = 0;
  for (const end of ends) newest = Math.max(newest, await end);
  return newest;
}

/** The writes of a run by what they change. It is built only if a read follows them. */
class WriteIndex {
  readonly #byKey = new Map<BinaryKey, Ended>();
  readonly #byRange: (readonly [KeyRange, Ended])[] = [];
  /** Together, they cover all writes. */
  #all: Ended[] = [];

  add({ what, result }: Written): void {
    const end = endOf(result);
    this.#all.push(end);
    for (const target of typeof what === 'string' ? [what] : changedBy(what)) {
      if (typeof target !== 'string') this.#byRange.push([target, end]);
      else this.#byKey.set(target, this.#byKey.has(target) ? endOfAll([this.#byKey.get(target)!, end]) : end);
    }
  }

  find(targets: readonly Target[]): Ended | undefined {
    const found: Ended[] = [];
    for (const target of targets) {
      const isKey = typeof target === 'string';
      if (this.#byRange.length + (isKey ? 0 : this.#byKey.size) > searchedMax) {
        if (this.#all.length > 1) this.#all = [endOfAll(this.#all)];
        return this.#all[0];
      }
      for (const [range, end] of this.#byRange) if (overlaps(target, range)) found.push(end);
      if (isKey && this.#byKey.has(target)) found.push(this.#byKey.get(target)!);
      if (!isKey) for (const [key, end] of this.#byKey) if (inRange(key, target)) found.push(end);
    }
    return found.length > 1 ? endOfAll(found) : found[0];
  }
}

/** The writes that were started together, in one synchronous run of the application. */
export class Run {
  /** Whether it has an update, an expire or a held write. A later write could apply before that one. */
  hasSlowCall = false;
  /** The pending reads that its later writes must not pass. */
  reads: CallIndex | undefined;
  /** Its writes that cannot be held share this error, or they would take as much memory as held ones. */
  refusal: CoterieError | undefined;
  /** Its first held write, and all that follow it, whatever their keys. */
  #held: Line | undefined;
  /** Those that are not in the index yet. */
  #writes: Written[] = [];
  #index: WriteIndex | undefined;

  add(what: Written['what'], result: Written['result']): void {
    this.#writes.push({ what, result });
  }

  /** Makes the later writes of the run wait until this one has started. */
  hold(call: Call): void {
    this.hasSlowCall = true;
    call.join((this.#held ??= new Line(undefined, true)));
  }

  /** Puts a new call behind those of the run that it must not pass. */
  holdBack(call: Call): void {
    if (this.#held !== undefined) call.join(this.#held);
    if (this.reads !== undefined) for (const target of call.changed) this.reads.holdBack(call, target);
  }

  /** The end of the writes that a read must see, if there are any. */
  writesTo(targets: readonly Target[]): Ended | undefined {
    this.#index ??= new WriteIndex();
    for (const write of this.#writes) this.#index.add(write);
    this.#writes = [];
    return this.#index.find(targets);
  }
}

/**
 * Tells which writes were started together. JavaScript does not report the end of a synchronous run, so a run ends
 * with a microtask. That never splits one. It can merge those of several callers, which makes a call wait needlessly.
 */
export class Runs {
  /** Undefined until the run has a write. */
  current: Run | undefined;
  readonly #end = (): void => void (this.current = undefined);

  open(): Run {
    if (this.current === undefined) void resolved.then(this.#end);
    return (this.current ??= new Run());
  }

  /**
   * One commit resumes many callers, all before the microtask that the first of them queues. So an answer calls this,
   * to start a chain of microtasks. It advances in step with the chain that resumes the answer's caller, and ends the
   * run of the previous caller just in time.
   */
  readonly separate = (): void => {
    let left = resumeDepth;
    const step = (): void => {
      this.current = undefined;
      if (--left > 0) void resolved.then(step);
    };
    step();
  };
}
