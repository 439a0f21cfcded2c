import { invalid } from '@coterie/errors';

/** Formats a value for a message, so that the user can find it in their program. */
export function shown(value: unknown): string {
  if (typeof value === 'string') return value.length <= 60 ? `'${value}'` : `a string of ${value.length} characters`;
  if (typeof value === 'number') return String(value);
  if (value === undefined || value === null || typeof value === 'boolean') return String(value);
  if (Array.isArray(value)) return 'a list';
  if (typeof value !== 'object') return `a ${typeof value}`;
  const made = (value.constructor as { name?: string } | undefined)?.name ?? 'Object';
  return made === 'Object' ? 'an object' : `an object of ${made}`;
}

/** The name that was probably meant: it differs only in case, or by one or two letters. */
export function nearestName(given: string, names: readonly string[]): string | undefined {
  const wanted = given.toLowerCase();
  const far = (name: string): number => distance(wanted, name.toLowerCase());
  const [nearest] = [...names].sort((a, b) => far(a) - far(b));
  return nearest !== undefined && far(nearest) <= Math.min(2, wanted.length / 3) ? nearest : undefined;
}

/** The Levenshtein distance. */
function distance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, i) => i);
  for (let i = 1; i <= a.length; i++) {
    const next = [i];
    for (let j = 1; j <= b.length; j++) {
      const changed = row[j - 1]! + (a[i - 1] === b[j - 1] ? 0 : 1);
      next.push(Math.min(changed, row[j]! + 1, next[j - 1]! + 1));
    }
    row = next;
  }
  return row[b.length]!;
}

/**
 * Rejects unknown options, so that a misspelt one is not ignored.
 *
 * @param prefix such as `cluster.`
 */
export function checkOptionNames(prefix: string, given: object, known: object): void {
  for (const name of Object.keys(given)) {
    if (Object.hasOwn(known, name)) continue;
    const near = nearestName(name, Object.keys(known));
    const others = `the options are ${Object.keys(known).join(', ')}`;
    throw invalid(
      `${prefix}${name}`,
      `is not an option: ${near === undefined ? others : `did you mean ${prefix}${near}?`}`,
    );
  }
}

/** Peer and cluster names appear in messages, files and logs. */
const namePattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$/;

/**
 * Validates the name of a peer or cluster.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function checkName(argument: string, value: unknown): void {
  if (typeof value !== 'string' || !namePattern.test(value)) {
    throw invalid(argument, `must be 1 to 128 letters, digits, dots, dashes or underscores, not ${shown(value)}`);
  }
}
