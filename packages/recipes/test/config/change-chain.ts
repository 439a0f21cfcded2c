import { expect } from 'vitest';

/** The arguments of a listener's call. */
export type Change = readonly [value: unknown, old: unknown];

/** Each call must be a change, from the value of the call before it. */
export function expectChain(calls: readonly Change[], first: unknown, last: unknown): void {
  let current = first;
  for (const [value, old] of calls) {
    expect(old).toEqual(current);
    expect(value).not.toEqual(old);
    current = value;
  }
  expect(current).toEqual(last);
}
