import { invalid } from '@coterie/errors';
import { badLine, commentLines, escapeInvisible, Members, quoteKey, type Syntax, type Warn } from './document.js';
import { parseJsonValue } from './json.js';
import { jsonText, typeComment, TypeComments } from './type-comment.js';

/**
 * `.env` in the dialect of the `dotenv` package, without variable expansion. `dotenv` skips lines that it cannot
 * parse and reports no positions, so it is given one checked assignment at a time.
 */
export const env: Syntax = {
  async parse(text, warn) {
    const { default: dotenv } = await import('dotenv');
    const members = new Members();
    const lines = text.split('\n');
    const types = new TypeComments();
    for (let at = 0; at < lines.length; at++) {
      const line = at + 1;
      const content = lines[at]!.trimStart();
      if (content === '') continue;
      if (content.startsWith('#')) {
        types.comment(content);
        continue;
      }
      const [assignment, key] = /^(?:export\s+)?([\w.-]+)\s*=/.exec(content) ?? [];
      if (assignment === undefined || key === undefined)
        throw badLine(line, 'expected KEY=value, with only ASCII letters, digits, "_", "." and "-" in the key');
      const rest = content.slice(assignment.length);
      const raw = /^\s*['"`]/.test(rest) ? quotedValue(rest.trimStart(), lines, at) : bareValue(rest, line);
      if (/[\u2028\u2029]/.test(raw)) throw badLine(line, 'the value contains a Unicode line separator');
      at += raw.split('\n').length - 1;
      warnOfDialects(key, raw, line, warn);
      const value = dotenv.parse(`value=${raw}`)['value']!;
      members.add(key, types.isJson(line) ? await parseJsonValue(value, line) : value, line);
    }
    return members.entries;
  },
  print: (entries, comments) =>
    Promise.resolve(commentLines(comments) + [...entries].map(([key, value]) => assignmentOf(key, value)).join('')),
};

/** The value with its quotes. It starts with `first` on `lines[start]` and can continue on later lines. */
function quotedValue(first: string, lines: readonly string[], start: number): string {
  const quote = first.charAt(0);
  for (let at = start; at < lines.length; at++) {
    const text = at === start ? first : lines[at]!;
    const end = text.indexOf(quote, at === start ? 1 : 0);
    if (end === -1) continue;
    if (!/^\s*(?:#|$)/.test(text.slice(end + 1))) {
      if (text[end - 1] === '\\')
        throw badLine(at + 1, '.env dialects disagree about escaped quotes: enclose the value in other quotes');
      throw badLine(start + 1, at === start ? 'text follows the closing quote' : 'the quote is not closed');
    }
    return at === start
      ? first.slice(0, end + 1)
      : [first, ...lines.slice(start + 1, at), text.slice(0, end + 1)].join('\n');
  }
  throw badLine(start + 1, 'the quote is not closed');
}

/** The unquoted value without its comment. */
function bareValue(rest: string, line: number): string {
  const hash = rest.indexOf('#');
  if (hash === -1) return rest.trim();
  const value = rest.slice(0, hash);
  const insideJsonString = value.split('"').length % 2 === 0;
  if (insideJsonString || !/\s$/.test(value))
    throw badLine(
      line,
      '"#" in an unquoted value starts a comment in only some .env dialects: put the value in single quotes',
    );
  return value.trim();
}

function warnOfDialects(key: string, raw: string, line: number, warn: Warn): void {
  const note = (text: string): void => warn(line, `${quoteKey(key)}: ${text}`);
  if (raw.startsWith("'")) return;
  if (/\$[{(\w]/.test(raw)) note('"$" is kept as text, although some .env dialects expand variables');
  if (/^[‘“„]/.test(raw)) note('typographic quotes are part of the value');
  if (raw.startsWith('"') && /\\[^nr]|^"(?:[A-Za-z]:|\.\.?|%\w+%)\\/.test(raw))
    note('in double quotes, \\n and \\r are line breaks and other backslashes are kept; single quotes keep all');
  if (raw.endsWith('\\')) note('the final backslash is part of the value and does not continue the line');
}

function assignmentOf(key: string, value: unknown): string {
  if (!/^[\w.-]+$/.test(key))
    throw invalid('format', `env cannot represent the key ${quoteKey(key)}: use json, yaml or properties`);
  const text = typeof value === 'string' ? quoted(value) : undefined;
  if (text !== undefined) return `${key}=${text}\n`;
  return `${typeComment}\n${key}=${quoted(jsonText(value).replaceAll("'", '\\u0027'))!}\n`;
}

/** The text in a form that `dotenv` and shells both read unchanged, if there is one. */
function quoted(text: string): string | undefined {
  if (/^[\w.,:/@+-]*$/.test(text)) return text;
  const visible = text.replaceAll('\t', ' ');
  if (escapeInvisible(visible) !== visible) return undefined;
  if (!text.includes("'")) return `'${text}'`;
  return /["\\$`]/.test(text) ? undefined : `"${text}"`;
}
