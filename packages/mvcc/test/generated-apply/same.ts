import { inspect } from 'node:util';

/** Several times faster than `deepStrictEqual`. It treats a missing field as undefined, and a Buffer as its bytes. */
export function isSame(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (a instanceof Uint8Array) return b instanceof Uint8Array && Buffer.compare(a, b) === 0;
  if (Array.isArray(a)) return Array.isArray(b) && a.length === b.length && a.every((x, at) => isSame(x, b[at]));
  const [left, right] = [a as Record<string, unknown>, b as Record<string, unknown>];
  for (const name in left) if (!isSame(left[name], right[name])) return false;
  for (const name in right) if (left[name] === undefined && right[name] !== undefined) return false;
  return true;
}

/** The first line of the message is the rule, by which shrinking recognizes a failure. */
export function check(passes: boolean, rule: string, details?: unknown): asserts passes {
  if (!passes) throw new Error(`${rule}\n${inspect(details, { depth: 8, maxArrayLength: 24, breakLength: 160 })}`);
}

export function checkSame(actual: unknown, expected: unknown, rule: string): void {
  check(isSame(actual, expected), rule, { actual, expected });
}
