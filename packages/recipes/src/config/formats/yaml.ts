import type { CST, Document, ErrorCode, LineCounter } from 'yaml';
import {
  badLine,
  commentLines,
  configFileLimits as limits,
  escapeInvisible,
  tooDeep,
  type Syntax,
} from './document.js';
import { isPlainNumber, YamlValues } from './yaml-values.js';

type Yaml = typeof import('yaml');

// The package is CommonJS, and bundlers expose only the default export of a dynamically imported CommonJS module.
const load = async (): Promise<Yaml> => (await import('yaml')).default;

/** One YAML 1.2 document. */
export const yaml: Syntax = {
  async parse(text, warn) {
    const library = await load();
    const counter = new library.LineCounter();
    const lineAt = (offset: number): number => counter.linePos(offset).line;
    const [first, second] = documentsOf(library, text, counter).filter((document) => {
      const [error] = document.errors;
      const space = misplacedSpace(library, document, text);
      if (space !== undefined)
        throw badLine(lineAt(space), 'replace the no-break space with a space, or quote the text');
      if (error !== undefined && /^(?:```|~~~)/.test(text.slice(error.pos[0])))
        throw badLine(lineAt(error.pos[0]), 'remove the Markdown code fence');
      if (error !== undefined) throw badLine(lineAt(error.pos[0]), `invalid YAML: ${causes[error.code] ?? anyCause}`);
      const { contents } = document;
      return contents !== null && contents.range[0] < contents.range[1];
    });
    if (second !== undefined)
      throw badLine(lineAt(second.range[0]), 'a second YAML document starts here: import one document per namespace');
    if (first === undefined) return new Map();
    if (!library.isMap(first.contents))
      throw badLine(lineAt(first.contents!.range[0]), 'the top level must be a mapping, as in "key: value"');
    return new YamlValues(library, lineAt, warn).entriesOf(first.contents, 0);
  },
  async print(entries, comments) {
    const library = await load();
    const document = new library.Document(entries, { aliasDuplicateObjects: false });
    library.visit(document, {
      Scalar(_, node) {
        const { value } = node;
        if (typeof value === 'string' && !isSafeWord(value)) node.type = 'QUOTE_DOUBLE';
        if (typeof value === 'number' && !isPlainNumber(String(value))) node.tag = 'tag:yaml.org,2002:float';
      },
    });
    return commentLines(comments) + escapeInvisible(document.toString({ lineWidth: 0, doubleQuotedAsJSON: true }));
  },
};

/** Whether YAML 1.1 and 1.2 parsers all read the text as a string without quotes. */
function isSafeWord(text: string): boolean {
  return /^[a-z_][\w./-]*$/i.test(text) && !/^(?:y|n|yes|no|on|off|true|false|null|e-?\d+)$/i.test(text);
}

/**
 * The offset of a Unicode space where the syntax needs a plain one. YAML reads it as text, so pasted indentation or a
 * pasted `key: value` gives a misleading error, or other items without any error.
 */
function misplacedSpace(library: Yaml, document: Document.Parsed, text: string): number | undefined {
  const failed = document.errors[0]?.pos;
  const ranges: (readonly number[])[] = failed === undefined ? [] : [failed];
  library.visit(document, {
    Scalar(place, { type, range }) {
      if (type !== 'PLAIN' || !range) return;
      // After a key and a plain space, any text is a value.
      if (place !== 'value' || !/: +$/.test(text.slice(Math.max(0, range[0] - 80), range[0]))) ranges.push(range);
    },
  });
  for (const range of ranges) {
    const [start = 0, end] = range;
    // Valid text is refused only after something that looks like a key.
    const space = range === failed ? /(?! )\p{Zs}(?<=(?:^ *-?|:).)/mu : /(?! )\p{Zs}(?<=^ *(?:-|[\w./-]+:)?.)/mu;
    const at = text.slice(start, end).search(space);
    if (at !== -1) return start + at;
  }
  return undefined;
}

function documentsOf(library: Yaml, text: string, counter: LineCounter): Document.Parsed[] {
  const parser = new library.Parser(counter.addNewLine);
  const tokens: CST.Token[] = [];
  counter.addNewLine(0);
  for (const lexeme of new library.Lexer().lex(text)) {
    tokens.push(...parser.next(lexeme));
    // Stops before the library's recursion overflows. The stack also holds the document, its mapping and a scalar.
    if (parser.stack.length > limits.depth + 3) throw tooDeep(counter.linePos(parser.offset).line);
  }
  tokens.push(...parser.end());
  // The failsafe schema keeps every scalar as text. The library's check for duplicate keys takes quadratic time.
  const composer = new library.Composer({ schema: 'failsafe', resolveKnownTags: false, uniqueKeys: false });
  return [...composer.compose(tokens, true, text.length)];
}

// The library's messages can quote the file, which can contain secrets.
const anyCause = 'check the indentation, and quote values that contain special characters';
const causes: Partial<Record<ErrorCode, string>> = {
  TAB_AS_INDENT: 'indent with spaces, not tabs',
  BAD_INDENT: 'the indentation is inconsistent, or a bracket is not closed',
  BAD_DQ_ESCAPE: 'unknown escape sequence in double quotes; double the backslash or use single quotes',
  BAD_SCALAR_START: 'a value that starts with a reserved character must be quoted',
  BLOCK_AS_IMPLICIT_KEY: 'a value that contains ": " must be quoted, or the next line is indented too far',
  MISSING_CHAR: 'a closing quote, a comma, a space or the ": " after a key is missing',
  MULTILINE_IMPLICIT_KEY: 'the ": " after a key is missing',
};
