import { invalid } from '@coterie/errors';

/** The JSON type of a value. */
export const jsonTypeOf = (value: unknown): string =>
  value === null ? 'null' : Array.isArray(value) ? 'array' : typeof value;

/**
 * How to read what an operator has typed as an item's value, without naming a type. An item keeps its type. A new item,
 * or one that is `null`, becomes text, unless that text could also mean another type, as `false` or `3` could.
 *
 * @param current undefined for a new item
 * @param remedy says how to name a type
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function impliedType(text: string, current: unknown, remedy: string): 'text' | 'json' {
  if (typeof current === 'string') return 'text';
  const typed = typeOfText(text);
  if (current === undefined || current === null) {
    if (typed === 'string') return 'text';
    throw invalid('the value', `can be text or of type ${typed}: ${remedy}`);
  }
  const kept = jsonTypeOf(current);
  if (typed === kept) return 'json';
  throw invalid('the value', `must be of type ${kept}, like the current one; to change the type, ${remedy}`);
}

function typeOfText(text: string): string {
  try {
    return jsonTypeOf(JSON.parse(text));
  } catch {
    return 'string';
  }
}
