import { type CompareSign, type Comparison, onlyKey, type RawEntry, replicatedLimits } from '@coterie/kv/commands';
import { tooLarge, type TxnState } from './execution.js';

/**
 * Evaluates a compare as etcd does, with the operators that etcd lacks.
 *
 * A missing key has 0 for all numbers and no value, so a compare of its value always fails, even `!=`. A range passes
 * if all its keys do. An empty range behaves like one missing key.
 *
 * @throws Refused ERR_TOO_LARGE if the range has more keys than one compare may read
 */
export function holds(comparison: Comparison, state: TxnState): boolean {
  const key = onlyKey(comparison.range);
  if (key !== undefined) return recordHolds(comparison, state.lookup(key));
  const limit = compareLimit(comparison);
  const records = state.scan(comparison.range, limit);
  state.countVisits?.(records.length);
  if (records.length === 0) return recordHolds(comparison, undefined);
  for (const found of records) {
    const record = comparison.target === 'value' ? found.record : (found.head ?? found.record);
    if (!recordHolds(comparison, record)) return false;
  }
  if (records.length > replicatedLimits.txnRangeEntries) throw tooLarge(replicatedLimits.txnRangeEntries);
  return true;
}

/** How many records of its range decide a compare. */
export function compareLimit(comparison: Comparison): number {
  return failsOnAnyKey(comparison) ? 1 : replicatedLimits.txnRangeEntries + 1;
}

/** Whether the compare tests for an empty range. Its first key then decides, because these numbers are never 0. */
function failsOnAnyKey(comparison: Comparison): boolean {
  if (comparison.target === 'value' || comparison.target === 'lease') return false;
  const { sign, operand } = comparison;
  return (operand === 0 && (sign === '==' || sign === '<=' || sign === '<')) || (operand === 1 && sign === '<');
}

/** Whether one key passes a comparison. `undefined` is a missing key. */
export function recordHolds(comparison: Comparison, record: Omit<RawEntry, 'key'> | undefined): boolean {
  if (comparison.target === 'value') {
    return record !== undefined && signHolds(comparison.sign, Buffer.compare(record.value, comparison.operand));
  }
  const actual = record === undefined ? 0 : record[comparison.target];
  return signHolds(comparison.sign, actual - comparison.operand);
}

function signHolds(sign: CompareSign, difference: number): boolean {
  switch (sign) {
    case '==':
      return difference === 0;
    case '!=':
      return difference !== 0;
    case '<':
      return difference < 0;
    case '<=':
      return difference <= 0;
    case '>':
      return difference > 0;
    case '>=':
      return difference >= 0;
  }
}
