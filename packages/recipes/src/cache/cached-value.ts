/** A value on its way into level 1 or level 2. */
export interface CachedValue {
  /** JSON, or undefined if the source has no value. */
  readonly text: string | undefined;
  /** How much longer the value is fresh. Negative if it may only be served stale. */
  readonly freshMs: number;
}

/** Parses a value and freezes it deeply, so that callers can share it. */
export function frozenValue(text: string | undefined): unknown {
  if (text === undefined) return undefined;
  const value: unknown = JSON.parse(text);
  const pending = [value];
  while (pending.length > 0) {
    const next = pending.pop();
    if (typeof next !== 'object' || next === null) continue;
    for (const child of Object.values(Object.freeze(next))) pending.push(child);
  }
  return value;
}
