import type { PropertiesNode, PropertyNode } from 'properties-file/parser';
import { badLine, commentLines, lostBackslash, Members, quoteKey, type Syntax, type Warn } from './document.js';
import { parseJsonValue } from './json.js';
import { jsonText, typeComment, TypeComments } from './type-comment.js';

/** Java properties, as read by `java.util.Properties.load`. Dotted keys stay flat. */
export const properties: Syntax = {
  async parse(text, warn) {
    const members = new Members();
    const types = new TypeComments();
    const nodes = await nodesOf(text);
    const hasProfiles = /^[ \t]*spring\.(?:config\.activate\.|profiles\s*[=:])/m.test(text);
    let separator: { readonly line: number; readonly isBanner: boolean } | undefined;
    for (const [at, node] of nodes.entries()) {
      if (node.type === 'comment') types.comment(node.rawLine);
      // Spring Boot starts a new document at this comment, unless it is part of a block of comments.
      if (node.type === 'comment' && /^[#!]---\s*$/.test(node.rawLine) && members.entries.size > 0) {
        const isBanner = !hasProfiles && (nodes[at - 1]?.type === 'comment' || nodes[at + 1]?.type === 'comment');
        if (separator === undefined || !isBanner) separator = { line: node.lineNumber, isBanner };
      }
      if (node.type !== 'property') continue;
      if (separator?.isBanner === false) throw badLine(separator.line, secondDocument);
      if (separator !== undefined) warn(separator.line, 'the line was read as a comment, not as a document separator');
      separator = undefined;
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

const secondDocument = 'a second document starts here: import one profile per namespace';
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

/** Whether an escape is more likely a separator of a Windows path or account, as in `C:\temp` or `CORP\nina`. */
function losesBackslash({ escapedValue, rawLines }: PropertyNode): boolean {
  const text = escapedValue.replace(/\\(?:\\|u[\da-fA-F]{4})/g, '/');
  // A final backslash joins the next line to the path.
  if (/\w\\\n[\w.-]+ ?=/.test(rawLines.join('\n'))) return true;
  if (/(?<![a-z])[a-z]\\?:[\\/]|^[a-z]:/i.test(text))
    return /\\[^:=#! ]/.test(text) || (rawLines.length > 1 && text.includes('='));
  // A line break in a sentence is intended, unless the word after it ends the value or looks like a file name.
  return /\\[^tnrf:=#! "']|\\[trf][a-z\d]|^[^ ]*\\n[a-z\d]|\\n[a-z][\w-]*(?:$|\/|\.\w)/.test(text);
}

function checkProperty(node: PropertyNode, warn: Warn): void {
  const { key, escapedKey, escapedValue, separatorChar, startingLineNumber: line } = node;
  if (key === '') throw badLine(line, 'the key is empty');
  if (key === '---' && separatorChar === undefined) throw badLine(line, secondDocument);
  if (hasBadEscape(escapedKey) || hasBadEscape(escapedValue)) throw badLine(line, badEscape);
  if (separatorChar === undefined) {
    if (/^(?:[[{;]|\/\/|<[<?]|>>)/.test(key))
      throw badLine(line, 'expected key=value; properties have no sections, and comments start with "#" or "!"');
    // The line may be a fragment of a secret, so the key is not named.
    warn(line, 'the line has no "=" or ":" after its first word, which was read as the key');
  } else if (losesBackslash(node)) warn(line, `${quoteKey(key)}: ${lostBackslash}`);
  else if ([escapedKey, escapedValue].some((text) => /^[\xa0\u202f]|[\xa0\u202f]$/.test(text)))
    warn(line, `${quoteKey(key)}: a no-break space is part of the key or the value`);
  else if (/[ \t]$/.test(escapedValue)) warn(line, `${quoteKey(key)}: trailing whitespace is part of the value`);
  else if (/^(["']).*\1$/.test(escapedValue)) warn(line, `${quoteKey(key)}: the quotes are part of the value`);
}
