import type { ObjectNode, ValueNode } from '@humanwhocodes/momoa';
import {
  badLine,
  configFileLimits as limits,
  escapeInvisible,
  Members,
  tooDeep,
  type Entries,
  type Syntax,
} from './document.js';
import { exactNumber } from './numbers.js';

type Momoa = typeof import('@humanwhocodes/momoa');

/** JSON as in RFC 8259. `JSON.parse` is unsuitable: it accepts duplicate keys and rounds numbers. */
export const json: Syntax = {
  async parse(text) {
    const root = syntaxTree(await import('@humanwhocodes/momoa'), text, 1, limits.depth + 1);
    if (root.type !== 'Object') throw badLine(root.loc.start.line, 'the top level must be an object');
    return membersOf(root, text, 1);
  },
  print: (entries) => Promise.resolve(`${escapeInvisible(JSON.stringify(Object.fromEntries(entries), null, 2))}\n`),
};

/** Parses the JSON value of one item, which starts on `line` of a file in another format. */
export async function parseJsonValue(text: string, line: number): Promise<unknown> {
  return valueOf(syntaxTree(await import('@humanwhocodes/momoa'), text, line, limits.depth), text, line);
}

function syntaxTree(momoa: Momoa, text: string, firstLine: number, depthMax: number): ValueNode {
  try {
    // The parser is recursive and the tokenizer is not, so the depth is checked on tokens.
    let depth = 0;
    for (const { type, loc } of momoa.tokenize(text)) {
      if (type === 'RBrace' || type === 'RBracket') depth--;
      if ((type === 'LBrace' || type === 'LBracket') && ++depth > depthMax)
        throw tooDeep(firstLine + loc.start.line - 1);
    }
    return momoa.parse(text).body;
  } catch (error) {
    const { line, column, offset, message } = error as Error & { line: number; column: number; offset?: number };
    if (offset === undefined) throw error;
    // The parser's message can quote the file, so it is neither shown nor attached as the cause.
    const cause = message.startsWith('Unexpected end') ? 'unexpected end of input' : causeAt(text, offset);
    throw badLine(firstLine + line - 1, `invalid JSON at column ${column}: ${cause}`);
  }
}

function causeAt(text: string, offset: number): string {
  const before = text.slice(0, offset).trimEnd();
  const char = text.charAt(offset);
  if (/[}\]]/.test(char) && before.endsWith(',')) return 'remove the trailing comma';
  if (char === '/' || char === '#') return 'comments are not allowed';
  if (char === '`') return 'remove the Markdown code fence';
  if (char === '\u00a0') return 'replace the no-break space with a space';
  if (/^(?:NaN|Infinity)/.test(text.slice(offset))) return 'JSON has no NaN or Infinity';
  if (/['‘’“”]/.test(char)) return 'strings need straight double quotes';
  if (/^-?0\d/.test(text.slice(offset, offset + 3))) return 'a number cannot have a leading zero; quote it';
  if (char === '\\' || before.endsWith('\\')) return 'a backslash in a string must be doubled';
  if (char === '\n' || char === '\t') return 'a string is not closed, or contains an unescaped line break or tab';
  return 'check for a missing or extra comma, colon, quote or bracket';
}

function membersOf(node: ObjectNode, text: string, firstLine: number): Entries {
  const members = new Members();
  for (const { name, value, loc } of node.members) {
    const key = name.type === 'String' ? name.value : name.name;
    members.add(key, valueOf(value, text, firstLine), firstLine + loc.start.line - 1);
  }
  return members.entries;
}

function valueOf(node: ValueNode, text: string, firstLine: number): unknown {
  const { start, end } = node.loc;
  if (node.type === 'Object') return Object.fromEntries(membersOf(node, text, firstLine));
  if (node.type === 'Array') return node.elements.map(({ value }) => valueOf(value, text, firstLine));
  if (node.type === 'Number') return exactNumber(text.slice(start.offset, end.offset), firstLine + start.line - 1);
  return node.type === 'String' || node.type === 'Boolean' ? node.value : null;
}
