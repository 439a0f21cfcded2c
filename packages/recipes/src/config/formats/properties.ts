import type { PropertiesNode, PropertyNode } from 'properties-file/parser';
import { badLine, commentLines, Members, quoteKey, type Syntax, type Warn } from './document.js';
import { parseJsonValue } from './json.js';
import { jsonText, typeComment, TypeComments } from './type-comment.js';

/** Java properties, as read by `java.util.Properties.load`. Dotted keys stay flat. */
export const properties: Syntax = {
  async parse(text, warn) {
    const members = new Members();
    const types = new TypeComments();
    for (const node of await nodesOf(text)) {
      if (node.type === 'comment') types.comment(node.rawLine);
      if (node.type !== 'property') continue;
      checkProperty(node, warn);
      const { key, value, startingLineNumber: line } = node;
      members.add(key, types.isJson(line) ? await parseJsonValue(value, line) : value, line);
    }
    return members.entries;
  },
  async print(entries, comments) {
    const { escapeKey, escapeValue } = await import('properties-file/escape');
    // Escaping all non-ASCII characters makes the file valid in both UTF-8 and ISO 8859-1.
    const lines = [...entries].map(([key, value]) => {
      const [prefix, text] = typeof value === 'string' ? ['', value] : [`${typeComment}\n`, jsonText(value)];
      const escaped = text.endsWith(' ') ? `${escapeValue(text.slice(0, -1), true)}\\u0020` : escapeValue(text, true);
      return `${prefix}${escapeKey(key, true)}=${escaped}\n`;
    });
    return commentLines(comments) + lines.join('');
  },
};

const badEscape = 'a backslash does not start a valid escape sequence: write \\\\ for a backslash';

async function nodesOf(text: string): Promise<readonly PropertiesNode[]> {
  const { Properties } = await import('properties-file/parser');
  try {
    return new Properties(text).nodes;
  } catch {
    // The parser only rejects a malformed \u escape. Its error has no position and quotes the value.
    const at = text.split('\n').findIndex((line) => !/^\s*[#!]/.test(line) && hasBadEscape(line));
    throw badLine(Math.max(at, 0) + 1, badEscape);
  }
}

/** Java silently drops the backslashes of `C:\data\logs`. */
function hasBadEscape(text: string): boolean {
  return /\\[a-z\d]/i.test(text.replace(/\\(?:[\\tnrf]|u[\da-fA-F]{4})/g, '_'));
}

function checkProperty(node: PropertyNode, warn: Warn): void {
  const { key, escapedKey, escapedValue, separatorChar, startingLineNumber: line } = node;
  if (key === '') throw badLine(line, 'the key is empty');
  if (hasBadEscape(escapedKey) || hasBadEscape(escapedValue)) throw badLine(line, badEscape);
  if (separatorChar === undefined) {
    if (/^(?:[[{;]|\/\/|<[<?]|>>)/.test(key))
      throw badLine(line, 'expected key=value; properties have no sections, and comments start with "#" or "!"');
    // The line may be a fragment of a secret, so the key is not named.
    warn(line, 'the line has no "=" or ":" after its first word, which was read as the key');
  } else if (/[ \t]$/.test(escapedValue)) warn(line, `${quoteKey(key)}: trailing whitespace is part of the value`);
  else if (/^(["']).*\1$/.test(escapedValue)) warn(line, `${quoteKey(key)}: the quotes are part of the value`);
}
