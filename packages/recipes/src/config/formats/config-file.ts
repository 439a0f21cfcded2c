import { invalidWrite } from '@coterie/errors';
import { isPlainObject } from '@coterie/kv';
import { jsonValueOf } from '../values.js';
import { decodeFile } from './decode.js';
import {
  badLine,
  configFileLimits as limits,
  lineAt,
  lostBackslash,
  quoteKey,
  type ImportWarning,
  type Syntax,
  type Warn,
} from './document.js';
import { env } from './env.js';
import { json } from './json.js';
import { properties } from './properties.js';
import { yaml } from './yaml.js';

// This module is also the entry point of the console's bundle for the browser.
export { impliedType } from './implied-type.js';

/** A file format for import and export. */
export type ConfigFormat = 'json' | 'yaml' | 'env' | 'properties';

const syntaxes: Readonly<Record<ConfigFormat, Syntax>> = { json, yaml, env, properties };

const noItemsComment = 'No items.';
/** A line which shows that a file has no items on purpose. */
const noItems = /^[- \t]*(?:\{|# No items\.)/m;
/** A Windows path in double quotes that starts with a drive, a dot or a variable. */
const quotedPath = /"(?:[^" ]*[=:])?(?:[a-z]:|\.\.?|%\w+%)\\\w/i;

/** The content of a configuration file. */
export interface ParsedConfig {
  /** One item for each top-level key. */
  readonly items: Readonly<Record<string, unknown>>;
  /** The first 100 places that other parsers read differently. */
  readonly warnings: readonly ImportWarning[];
}

/**
 * Parses a configuration file, for `draft.replace(items)`. Pass bytes, so that invalid UTF-8 is refused.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT with `line` for invalid or ambiguous content; ERR_TOO_LARGE
 */
export async function parseConfig(source: string | Uint8Array, format: ConfigFormat): Promise<ParsedConfig> {
  const syntax = syntaxOf(format);
  const warnings: ImportWarning[] = [];
  const warn: Warn = (line, message) => {
    if (warnings.length < limits.warnings) warnings.push({ line, message });
  };
  const text = decodeFile(source);
  // A file without items usually comes from a failed command or a template, and importing it would delete every item.
  if (text.trim() === '') throw badLine(1, 'the file is empty');
  const opening = /^(\s*)(?:```|~~~(?!\S*\s*[=:]))/.exec(text)?.[1]?.length;
  // A quoted value in `.env` can contain such a line.
  const fence = opening ?? (format === 'env' ? -1 : text.search(/^(?:```|~~~)[`~\w. ]*$/m));
  if (fence !== -1) throw badLine(lineAt(text, fence), 'remove the Markdown code fence');
  const entries = await syntax.parse(text, warn);
  if (format === 'json' || format === 'yaml')
    for (const [at, line] of text.split('\n').entries()) if (quotedPath.test(line)) warn(at + 1, lostBackslash);
  if (entries.size === 0 && !noItems.test(text))
    throw badLine(1, `the file has no items: to import none, write {} or the comment "# ${noItemsComment}"`);
  return { items: Object.fromEntries(entries), warnings: warnings.sort((a, b) => a.line - b.line) };
}

/**
 * Writes a release or draft as a file that {@link parseConfig} reads back unchanged. Secrets are left out; formats with
 * comments list their keys.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT if the format cannot represent a key
 */
export async function formatConfig(
  release: { readonly items: object; readonly secrets?: readonly string[] | undefined },
  format: ConfigFormat,
): Promise<string> {
  const syntax = syntaxOf(format);
  if (!isPlainObject(release?.items)) throw invalidWrite('release', 'must be a release, a draft or { items }');
  const secrets = new Set(release.secrets);
  const plain = Object.entries(release.items).filter(([key, value]) => value !== undefined && !secrets.has(key));
  const comments = [...secrets].map((key) => `The secret ${quoteKey(key)} is not exported.`);
  if (plain.length === 0) comments.push(noItemsComment);
  return syntax.print(new Map(plain.map(([key, value]) => [key, jsonValueOf(key, value)])), comments);
}

function syntaxOf(format: ConfigFormat): Syntax {
  if (typeof format === 'string' && Object.hasOwn(syntaxes, format)) return syntaxes[format];
  throw invalidWrite('format', `must be one of ${Object.keys(syntaxes).join(', ')}`);
}
