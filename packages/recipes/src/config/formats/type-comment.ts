import { escapeInvisible } from './document.js';

/**
 * Declares that the value on the next line is JSON. `.env` and properties files have only strings, so without it an
 * exported number would be imported as text. Other parsers ignore it.
 */
export const typeComment = '# @type json';

/** Whether a line is the {@link typeComment}. */
export function isTypeComment(line: string): boolean {
  return /^#\s*@type\s+json$/.test(line.trim());
}

/** A value as one line of printable JSON. */
export function jsonText(value: unknown): string {
  return escapeInvisible(JSON.stringify(value));
}
