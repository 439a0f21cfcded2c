import { callKinds, type CallName } from './calls.js';
import type { CostOptions } from './options.js';

/** Where the callers run: beside `openPeer`, in a shared peer's host, or in another process of that shared peer. */
export type Place = 'peer' | 'host' | 'worker';

/** The contents and the budget of a store. */
export interface StoreSize {
  readonly keys: number;
  readonly valueBytes: number;
  readonly memoryBytes: number;
}

/** One row of the suite. */
export interface Case extends StoreSize {
  readonly name: string;
  readonly call: CallName;
  readonly place: Place;
  /** Calls per turn. */
  readonly turnCalls: number;
  readonly warmTurns: number;
  /** The turns whose heap bytes are counted. */
  readonly countedTurns: number;
  /** The turns of one run whose CPU time is measured. */
  readonly timedTurns: number;
  /** Checkpoints of a large store are rare and expensive, so a run must wait for them. */
  readonly isLarge: boolean;
}

/** The smallest budget at which checkpoints have their full size. The product's default depends on the machine. */
export const fullBudgetBytes = 512 * 2 ** 20;
/** `openStore` after a kill. It is not a call on an open store, so it is measured differently. */
export const reopenCase = 'reopen';

const largeKeysMin = 100_000;
const calls = Object.keys(callKinds) as CallName[];

type Row = Pick<Case, 'call' | 'place' | 'keys'>;

const rows = new Map<string, Row>([
  ...(['peer', 'host', 'worker'] as const).flatMap((place) =>
    calls.map((call): [string, Row] => [place === 'peer' ? call : `${place}-${call}`, { call, place, keys: 5000 }]),
  ),
  ['put-large', { call: 'put', place: 'peer', keys: 1_000_000 }],
  ['range-large', { call: 'range', place: 'peer', keys: 1_000_000 }],
]);

/** What `--cases` accepts. */
export const caseNames: readonly string[] = [...rows.keys(), reopenCase];

/** What runs without `--cases`. The large stores take minutes, so they must be named. */
export const usualCases: readonly string[] = [
  ...calls,
  'host-get',
  'worker-put',
  'worker-get',
  'worker-lock',
  reopenCase,
];

/** The store that the options ask for, with `keys` as the default. */
export function sizeOf(options: CostOptions, keys: number): StoreSize {
  return {
    keys: options.keys ?? keys,
    valueBytes: options.valueBytes ?? 256,
    memoryBytes: options.memoryBytes ?? fullBudgetBytes,
  };
}

/** @param callers how many call at the same time */
export function caseOf(name: string, options: CostOptions, callers: number, quick: boolean): Case {
  const row = rows.get(name);
  if (row === undefined) throw new Error(`the suite costs has no case "${name}"`);
  const size = sizeOf(options, row.keys);
  const { turnCalls, warmTurns } = callKinds[row.call];
  const common = { name, ...row, ...size };
  if (quick) {
    const turns = { warmTurns: 1, countedTurns: 2, timedTurns: 2 };
    return { ...common, ...turns, turnCalls: Math.max(callers, turnCalls / 10), isLarge: false };
  }
  const isLarge = size.keys >= largeKeysMin;
  // 50 turns of puts are more than one checkpoint at the full budget.
  const timedTurns = isLarge && row.call === 'put' ? 50 : 16;
  return { ...common, turnCalls, warmTurns, countedTurns: isLarge ? timedTurns : 6, timedTurns, isLarge };
}
