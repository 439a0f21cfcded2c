import { CoterieError } from '@coterie/errors';
import { overLimit } from '../../kernel/errors.js';
import { configLimits } from '../limits.js';

/** The fixed limits of `parseConfig()`. */
export const configFileLimits = Object.freeze({
  /** Bytes of a file. */
  bytes: 4 * 2 ** 20,
  /** Levels of arrays and objects in one item. */
  depth: configLimits.depth,
  /** Aliases in a YAML file. */
  aliases: 10_000,
  /** Bytes of JSON that the aliases of a YAML file expand to. A release could not hold more. */
  aliasBytes: configLimits.releaseBytes,
  /** Warnings that are returned. */
  warnings: 100,
});

/** Something that was imported, but that other parsers read differently. */
export interface ImportWarning {
  /** Starts at 1. */
  readonly line: number;
  /** Names the key, never its value. */
  readonly message: string;
}

/** Records a warning. */
export type Warn = (line: number, message: string) => void;

/** Keys and values in file order. In a `Map`, `__proto__` is an ordinary key. */
export type Entries = ReadonlyMap<string, unknown>;

/** The reader and writer of one file format. */
export interface Syntax {
  /** @param text has `\n` line endings and no byte order mark */
  parse(text: string, warn: Warn): Promise<Entries>;
  /** @param comments single lines, left out if the format has no comments */
  print(entries: Entries, comments: readonly string[]): Promise<string>;
}

/** The error for a file that cannot be imported. `cause` must not quote a value, which could be a secret. */
export function badLine(line: number, cause: string): CoterieError {
  const message = `line ${line}: ${cause}`;
  return new CoterieError('ERR_INVALID_ARGUMENT', { message, argument: 'source', line, outcome: 'not-applied' });
}

/** The line of an offset in the text, from 1. */
export function lineAt(text: string, offset: number): number {
  return text.slice(0, offset).split(/\r\n?|\n/).length;
}

/** The warning for a Windows path such as `C:\temp\new`. */
export const lostBackslash = 'a backslash starts an escape, such as \\t for a tab: write \\\\ to keep it';

/** The error for an item that exceeds the depth limit. */
export function tooDeep(line: number): CoterieError {
  const { depth } = configFileLimits;
  return overLimit(`line ${line}: the nesting exceeds the limit of ${depth} levels`, depth);
}

/** The members of one object. */
export class Members {
  readonly entries = new Map<string, unknown>();
  readonly #lines = new Map<string, number>();

  /** @throws CoterieError ERR_INVALID_ARGUMENT for a duplicate key */
  add(key: string, value: unknown, line: number): void {
    const first = this.#lines.get(key);
    if (first !== undefined) throw badLine(line, `duplicate key ${quoteKey(key)}, first defined on line ${first}`);
    this.#lines.set(key, line);
    this.entries.set(key, value);
  }
}

// Control characters, line separators, bidirectional overrides, the byte order mark and lone surrogates.
const invisible = /(?!\n)[\p{Cc}\p{Cs}\u2028-\u202e\u2066-\u2069\ufeff\ufffe\uffff]/gu;

/** Writes invisible characters other than `\n` as `\uXXXX`, which JSON, YAML and Java properties all read. */
export function escapeInvisible(text: string): string {
  return text.replace(invisible, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** A key for a message: quoted, escaped and shortened. */
export function quoteKey(key: string): string {
  return escapeInvisible(JSON.stringify(key.length > 100 ? `${key.slice(0, 100)}…` : key));
}

/** Comment lines in the syntax that YAML, `.env` and Java properties share. */
export function commentLines(comments: readonly string[]): string {
  return comments.map((comment) => `# ${comment}\n`).join('');
}
