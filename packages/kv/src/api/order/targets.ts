import type { BinaryKey, KeyRange } from '../../command/binary-key.js';
import { inRange, keyAlone, onlyKey, rangesOverlap } from '../../command/key-range.js';
import type { Operation, WriteRequest } from '../../command/operation.js';

/** What a call names. A range of one key is always given as that key. */
export type Target = BinaryKey | KeyRange;

export const targetOf = (range: KeyRange): Target => onlyKey(range) ?? range;
export const rangeOf = (target: Target): KeyRange => (typeof target === 'string' ? keyAlone(target) : target);

export function overlaps(a: Target, b: Target): boolean {
  if (typeof a === 'string') return typeof b === 'string' ? a === b : inRange(a, b);
  return typeof b === 'string' ? inRange(b, a) : rangesOverlap(a, b);
}

/** The smallest range that contains all ranges. There must be at least one. */
export function hullOf(ranges: readonly KeyRange[]): KeyRange {
  return ranges.reduce((a, b) => {
    const start = a.start < b.start ? a.start : b.start;
    if (a.end === undefined || b.end === undefined) return { start };
    return { start, end: a.end > b.end ? a.end : b.end };
  });
}

/** What a write may change, in any of its branches. */
export function changedBy(request: WriteRequest | Operation): Target[] {
  if (request.kind === 'put' || request.kind === 'add') return [request.key];
  if (request.kind === 'delete') return [targetOf(request.range)];
  if (request.kind !== 'txn') return [];
  const targets: Target[] = [];
  for (const operation of request.success) targets.push(...changedBy(operation));
  for (const operation of request.failure) targets.push(...changedBy(operation));
  return targets;
}

/** What a write compares or reads. */
export function readBy(request: WriteRequest | Operation): Target[] {
  if (request.kind === 'get') return [request.key];
  if (request.kind === 'range') return [targetOf(request.range)];
  if (request.kind !== 'txn') return [];
  const compared = request.compare.map(({ range }) => targetOf(range));
  return [...compared, ...request.success.flatMap(readBy), ...request.failure.flatMap(readBy)];
}

/** The leases to which a write attaches keys. */
export function leasesOf(request: WriteRequest | Operation): number[] {
  if (request.kind === 'txn') return [...request.success, ...request.failure].flatMap(leasesOf);
  return request.kind === 'put' && typeof request.lease === 'number' ? [request.lease] : [];
}
