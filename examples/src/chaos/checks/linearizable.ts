// The values of a key are unique, so an answer names the write that it saw. That groups the operations into blocks,
// which are scheduled greedily, without backtracking. As in just-in-time linearization (Lowe, Testing for
// linearizability, 2017), a block takes effect only when a return forces it to.
import type { Operation } from '../operation.js';

/** What a search for an order has found. */
export type Verdict =
  | { readonly kind: 'linearizable' }
  /** No order explains all answers. `stuck` had returned before anything else could be put in front of it. */
  | { readonly kind: 'not-linearizable'; readonly stuck: Operation }
  /** The search was given up. */
  | { readonly kind: 'undecided' };

/** Answers that the search tries to place. A longer history is undecided, unless these already have no order. */
const triesMax = 5_000_000;

/**
 * Operations that are adjacent in any valid order, because an overwritten value never comes back: a write, the reads of
 * its value, the swap that replaced it, the reads of that value, and so on. Between blocks, all that matters is whether
 * the key exists.
 */
interface Block {
  /** Of its first operation. A `create` is a swap from null, a `miss` is a read or failed swap that found null. */
  readonly kind: 'put' | 'create' | 'delete' | 'miss';
  readonly lastCall: number;
  /** If this is before `lastCall`, the block occupies the key between the two. Otherwise it fits into one instant. */
  readonly firstReturn: number;
}

/** @returns the value after it; undefined: its answer would not have been this one */
function apply({ op, input, output }: Operation, value: string | null): string | null | undefined {
  if (op === 'get') return output!.value === value ? value : undefined;
  if (op === 'put') return input.value;
  if (op === 'delete') return null;
  if (output === null) return value === input.expected ? input.value : value;
  if (output.ok) return value === input.expected ? input.value : undefined;
  return value === output.value && value !== input.expected ? value : undefined;
}

/** The values that an answer proves to have been there. */
function seenBy({ op, input, output }: Operation): string | null {
  if (output === null || op === 'put' || op === 'delete') return null;
  return op === 'txn-cas' && output.ok ? input.expected : output.value;
}

/**
 * Makes the search short where outcomes are unknown. A write whose value somebody saw was done before that answer came;
 * one that nobody saw explains nothing, and the order without it is as good. What is left open are deletes.
 */
function narrow(operations: readonly Operation[]): Operation[] {
  const seen = new Map<string, number>();
  const openSwaps = new Map<string, string | null>();
  const see = (first: string | null, at: number): void => {
    // What a swap without an answer found was there too, if what it wrote was: from swap to swap, up to one that
    // answered.
    for (let value = first; value !== null && at < (seen.get(value) ?? Infinity);) {
      seen.set(value, at);
      value = openSwaps.get(value) ?? null;
    }
  };
  for (const { op, input, output } of operations) {
    if (op === 'txn-cas' && output === null) openSwaps.set(input.value, input.expected);
  }
  for (const operation of operations) see(seenBy(operation), operation.return_ns ?? Infinity);
  return operations.flatMap((operation): Operation[] => {
    const { op, input, return_ns } = operation;
    if (return_ns !== null || op === 'delete') return [operation];
    const bySeen = op === 'get' ? undefined : seen.get(input.value);
    if (bySeen === undefined) return [];
    const output = { value: null, modRevision: 0, ok: true };
    return [{ ...operation, return_ns: bySeen, output }];
  });
}

const returnOf = ({ return_ns }: Operation): number => return_ns ?? Number.MAX_VALUE;
const isRead = ({ op, output }: Operation): boolean => op === 'get' || (op === 'txn-cas' && output?.ok === false);
/** Where a block goes in the order, unless it is needed earlier. */
const deadlineOf = ({ lastCall, firstReturn }: Block): number => Math.max(lastCall, firstReturn);

function kindOf(head: Operation): Block['kind'] {
  if (head.op === 'put' || head.op === 'delete') return head.op;
  return isRead(head) ? 'miss' : 'create';
}

/**
 * Follows the values from `head` on, and removes them from `observers`.
 * @returns undefined: the answers or times within the block contradict each other
 */
function blockFrom(head: Operation, observers: Map<string | null, Operation[]>): Block | undefined {
  const chain = [head];
  let value: string | null | undefined = null;
  let lastCall = -Infinity;
  let firstReturn = Infinity;
  for (const operation of chain) {
    value = apply(operation, value);
    lastCall = Math.max(lastCall, operation.call_ns);
    firstReturn = Math.min(firstReturn, returnOf(operation));
    if (value === undefined || returnOf(operation) < lastCall) return undefined;
    for (const observer of observers.get(value) ?? []) chain.push(observer);
    observers.delete(value);
  }
  return { kind: kindOf(head), lastCall, firstReturn };
}

/**
 * @param history narrowed, with its reads in order of return
 * @returns undefined: a block contradicts itself, or a value was seen but never written
 */
function blocksOf(history: readonly Operation[]): Block[] | undefined {
  const heads: Operation[] = [];
  const observers = new Map<string | null, Operation[]>();
  // The reads of a value come before the swap that replaces it.
  for (const operation of history.filter(isRead).concat(history.filter((each) => !isRead(each)))) {
    const value = seenBy(operation);
    if (value === null) heads.push(operation);
    else if (observers.has(value)) observers.get(value)!.push(operation);
    else observers.set(value, [operation]);
  }
  const blocks = heads.map((head) => blockFrom(head, observers));
  return observers.size === 0 && blocks.every((block) => block !== undefined) ? blocks : undefined;
}

/**
 * @returns a function to add a block of this kind to `placed` ahead of its deadline, if one has been called by `now`.
 * All have the same effect, so it picks the most urgent. `now` must not decrease.
 */
function supplyOf(kind: Block['kind'], blocks: readonly Block[], placed: Set<Block>): (now: number) => boolean {
  // Both lists have their next block at the end.
  const future = blocks.filter((block) => block.kind === kind).sort((a, b) => b.lastCall - a.lastCall);
  const called: Block[] = [];
  return (now) => {
    while ((future.at(-1)?.lastCall ?? Infinity) <= now) {
      const block = future.pop()!;
      if (placed.has(block)) continue;
      called.splice(called.findLastIndex((other) => other.firstReturn >= block.firstReturn) + 1, 0, block);
    }
    for (let block = called.pop(); block !== undefined; block = called.pop()) {
      if (placed.has(block)) continue;
      placed.add(block);
      return true;
    }
    return false;
  };
}

/**
 * Whether the blocks have an order in which every miss and create finds the key absent. Only deletes can run short, so
 * each is spent as late as possible, and each absence lasts as long as possible.
 */
function canSchedule(unsorted: readonly Block[]): boolean {
  const blocks = unsorted.toSorted((a, b) => deadlineOf(a) - deadlineOf(b) || a.firstReturn - b.firstReturn);
  // A block starts no later than the first return in it or in any block after it.
  const starts = blocks.map(({ firstReturn }) => firstReturn);
  for (let i = starts.length - 2; i >= 0; i--) starts[i] = Math.min(starts[i]!, starts[i + 1]!);
  const placed = new Set<Block>();
  const deleteEarly = supplyOf('delete', blocks, placed);
  const createEarly = supplyOf('create', blocks, placed);
  let absent = true;
  let lastAbsent = -Infinity;
  let lastDelete = -Infinity;
  for (const [i, block] of blocks.entries()) {
    const { kind, lastCall } = block;
    const now = starts[i]!;
    // It can go neither before nor after a block that occupies the key.
    if (lastCall > (starts[i + 1] ?? Infinity)) return false;
    if (placed.has(block)) continue;
    placed.add(block);
    // These fit into the past without changing it: the put just before that delete, the miss into that absence.
    if ((kind === 'put' && lastCall <= lastDelete) || (kind === 'miss' && lastCall <= lastAbsent)) continue;
    const needsAbsence = kind === 'miss' || kind === 'create';
    if (needsAbsence && !absent) {
      if (!deleteEarly(now)) return false;
      lastDelete = now;
    }
    // The key is about to be overwritten anyway, so a create can use this absence for free.
    if (absent && !needsAbsence) createEarly(now);
    if (absent || needsAbsence) lastAbsent = now;
    if (kind === 'delete') lastDelete = now;
    absent = kind === 'delete' || kind === 'miss';
  }
  return true;
}

/** Whether some order explains the first `count` answers. Writes that return later may or may not have been done. */
function explains(byReturn: readonly Operation[], count: number): boolean {
  if (count === 0) return true;
  const end = returnOf(byReturn[count - 1]!);
  const answered = byReturn.slice(0, count);
  const open = byReturn
    .slice(count)
    .filter((operation) => operation.call_ns <= end && !isRead(operation))
    .map((operation): Operation => ({ ...operation, return_ns: null, output: null }));
  const blocks = blocksOf(open.length === 0 ? answered : narrow(answered.concat(open)));
  return blocks !== undefined && canSchedule(blocks);
}

/**
 * Checks the history of one key, which is absent at first. Equal times count as concurrent. No two writes may have the
 * same value: a correct history could be rejected.
 */
export function checkKey(operations: readonly Operation[], tries = triesMax): Verdict {
  const byReturn = narrow(operations).sort((a, b) => returnOf(a) - returnOf(b));
  const count = Math.min(byReturn.length, tries);
  if (explains(byReturn, count)) return { kind: count === byReturn.length ? 'linearizable' : 'undecided' };
  // More answers never repair a history, so bisection finds the first that has no explanation.
  let good = 0;
  let bad = count;
  while (bad - good > 1) {
    const middle = Math.floor((good + bad) / 2);
    if (explains(byReturn, middle)) good = middle;
    else bad = middle;
  }
  return { kind: 'not-linearizable', stuck: byReturn[good]! };
}
