import { checkAnswers } from './checks/answers.js';
import { changesOf, type Changes } from './checks/changes.js';
import { checkHolders } from './checks/holders.js';
import { checkKey } from './checks/linearizable.js';
import { checkMessages, type MessageCounts } from './checks/messages.js';
import { checkWrites } from './checks/writes.js';
import { byKey, historyOf, lineOf, type History } from './history.js';
import type { Span } from './reach.js';
import type { Record } from './record.js';

/** All that was found out about a run. */
export interface Judgement {
  readonly history: History;
  readonly changes: Changes;
  /** What holders saw, and faults that were found where they happened. */
  readonly records: readonly Record[];
  /** Of registers, each searched for an order on its own. */
  readonly keys: number;
  /** How long a client waited for an answer at most. */
  readonly slowestMs: number;
  readonly messages: MessageCounts;
  readonly faults: readonly string[];
}

/** Of one kind there may be thousands, and the first ones say what is wrong. */
const faultsMax = 30;

const isOfHolders = ({ t }: Record): boolean => t === 'grant' || t === 'held' || t === 'lease' || t === 'fault';

/**
 * @param members what the processes of each have written down
 * @param stops when they stood still
 * @param former the members that left before the end
 */
export function judge(
  members: ReadonlyMap<string, readonly Iterable<Record>[]>,
  stops: ReadonlyMap<string, readonly Span[]> = new Map(),
  former: readonly string[] = [],
): Judgement {
  const faults: string[] = [];
  const report = (fault: string): void => {
    if (faults.length < faultsMax) faults.push(fault);
    else if (faults.length === faultsMax) faults.push('and more');
  };
  const logs = [...members.values()].flat();
  const records: Record[] = [];
  for (const log of logs) for (const record of log) if (isOfHolders(record)) records.push(record);
  for (const record of records) if (record.t === 'fault') report(record.text);
  const history = historyOf(logs);
  const changes = changesOf(members, report, former);
  checkWrites(history, changes, report);
  checkHolders(records, changes, report);
  const slowestMs = checkAnswers(members, stops, report);
  const messages = checkMessages(members, stops, report);
  const keys = byKey(history.operations);
  for (const [key, operations] of keys) {
    const verdict = checkKey(operations);
    if (verdict.kind === 'undecided')
      report(`${key}: no order found for ${operations.length} operations, and none ruled out`);
    if (verdict.kind === 'not-linearizable') report(`${key}: no order explains ${lineOf(verdict.stuck)}`);
  }
  return { history, changes, records, keys: keys.size, slowestMs, messages, faults };
}
