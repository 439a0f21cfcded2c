import { describe, expect, it } from 'vitest';
import { publishedPage } from '../release/tarball.mjs';
import { fileRules, limits } from '../tidy/file-rules.js';
import {
  anchorsOf,
  deadAnchors,
  deadLinks,
  deadMentions,
  decisionFaults,
  declaredCodes,
  describedCodes,
  errorPageFaults,
  indexFaults,
  limitPageFaults,
  memberNames,
  packagePageFaults,
  unknownCodes,
} from '../tidy/page-rules.js';
import { leadsTo, missingEntries, reachable, unreachableSources } from '../tidy/reachability.js';
import { codeFiles, configurationFiles, pages, read, root } from '../tidy/source-tree.js';

const lines = (count: number, line: string): string => `${line}\n`.repeat(count);
const inSrc = 'packages/raft/src/node/sample.ts';
const inTest = 'packages/raft/test/sample.test.ts';

describe('the rules detect violations', () => {
  // Written apart, so that the tree below does not trip over these samples.
  const mark = 'TO' + 'DO';
  const lintOff = 'eslint-dis' + 'able-next-line';
  const typesOff = '@ts-' + 'ignore';
  const temporary = '/tm' + 'p/x';
  const switchedOff = 'it.sk' + 'ip';
  it.each([
    ['fileLength', inSrc, lines(limits.fileLines + 1, 'x;')],
    ['lineLength', inSrc, `// ${'x'.repeat(limits.lineColumns)}`],
    ['functionLength', inSrc, `function f() {\n${lines(limits.functionLines, '  x;')}}`],
    ['functionLength', inSrc, `const f = () => {\n${lines(limits.functionLines, '  x;')}}`],
    ['functionLength', inSrc, `class C { m() {\n${lines(limits.functionLines, '  x;')}} }`],
    ['functionLength', inTest, `function f() {\n${lines(limits.functionLines, '  x;')}}`],
    ['reasonedMarks', inSrc, `// ${mark}: later`],
    ['reasonedExceptions', inSrc, `// ${lintOff} no-console`],
    ['reasonedExceptions', inSrc, `// ${typesOff}`],
    ['noMachinePaths', inSrc, `const dir = '${temporary}';`],
    ['placeNames', 'packages/raft/src/utils.ts', ''],
    ['placeNames', 'packages/raft/src/helpers/x.ts', ''],
    ['placeNames', 'packages/raft/src/RaftNode.ts', ''],
    ['indexOnlyExports', 'packages/raft/src/index.ts', `/** @packageDocumentation @example */ export const x = 1;`],
    ['indexOnlyExports', 'packages/raft/src/index.ts', `/** @packageDocumentation */ export * from './x.js';`],
    ['noSwitchedOffTests', inTest, `${switchedOff}('x', () => undefined);`],
  ])('%s in %s', (rule, file, text) => {
    expect(fileRules[rule]?.({ file, text })).toHaveLength(1);
  });

  it.each([
    ['functionLength', inTest, `describe('x', () => {\n${lines(limits.functionLines, '  x;')}});`],
    ['reasonedMarks', inSrc, `// ${mark}: until leases exist`],
    ['reasonedExceptions', inSrc, `// ${lintOff} no-console -- the process is about to end`],
    [
      'indexOnlyExports',
      'packages/raft/src/index.ts',
      `/** @packageDocumentation @example */ export { x } from './x.js';`,
    ],
    ['noSwitchedOffTests', inTest, `it.skipIf(process.platform === 'win32')('x', () => undefined);`],
  ])('but accept valid text: %s in %s', (rule, file, text) => {
    expect(fileRules[rule]?.({ file, text })).toEqual([]);
  });

  it('dead code', () => {
    const tree: Record<string, string> = {
      'a/index.ts': `export { x } from './x.js'; export type Y = import('./y.js').Y; new Worker(new URL('./w.js', import.meta.url));`,
      'a/x.ts': `const z = await import('./z.js'); import './index.js';`,
      'a/y.ts': '',
      'a/z.ts': '',
      'a/w.ts': '',
      'a/dead.ts': `import './x.js';`,
    };
    expect(leadsTo('a/index.ts', tree['a/index.ts'] ?? '')).toEqual(['a/x.ts', 'a/y.ts', 'a/w.ts']);
    const seen = reachable(['a/index.ts'], (file) => tree[file]);
    expect(Object.keys(tree).filter((file) => !seen.has(file))).toEqual(['a/dead.ts']);
  });

  it('dead links, and error codes without an entry', () => {
    const text = '[a](there.md) [b](gone.md#x) [c](https://x.test/gone.md) `[d](gone.md)`';
    expect(deadLinks({ file: 'docs/x.md', text }, (file) => file === 'docs/there.md')).toHaveLength(1);
    const page = '## ERR_A\nCause. **Remedy**\n## ERR_B\nCause.\n## ERR_GONE\n';
    expect(describedCodes(page)).toEqual(['ERR_A', 'ERR_B', 'ERR_GONE']);
    expect(errorPageFaults(page, ['ERR_A', 'ERR_B', 'ERR_C'])).toEqual([
      'docs/errors.md has no entry for ERR_C',
      'docs/errors.md describes ERR_GONE, which does not exist',
      'docs/errors.md: ERR_B lacks Remedy',
    ]);
    expect(unknownCodes({ file: inSrc, text: `'ERR_A' 'ERR_AA' 'ERR_SOCKET_CLOSED'` }, ['ERR_A'])).toHaveLength(1);
  });

  it('links to headings that do not exist', () => {
    const text = '# A `b()`: [c](x.md)\n## ERR_X\n## ERR_X\n```sh\n# comment\n```\n';
    expect([...anchorsOf(text)]).toEqual(['a-b-c', 'err_x', 'err_x-1']);
    const links = '# Own\n[a](#own) [b](#gone) [c](../p#err_x) [`d`](../p/README.md#comment) [e](../p/a.ts#L1)';
    expect(
      deadAnchors([
        { file: 'p/README.md', text },
        { file: 'docs/x.md', text: `${links} [f](../p#gone) [g](https://x.test/#gone)` },
      ]),
    ).toEqual(
      ['#gone', '../p/README.md#comment', '../p#gone'].map(
        (link) => `docs/x.md links to ${link}, but there is no such heading`,
      ),
    );
  });

  it('pages that a message names, and that do not exist', () => {
    const text = '(docs/a/x.md) `docs/a/x.md#own` docs/x.md. ../docs/a/x.md#gone https://x.test/docs/gone.md';
    expect(deadMentions([{ file: inSrc, text }], [{ file: 'docs/a/x.md', text: '# Own' }])).toEqual(
      ['docs/x.md', 'docs/a/x.md#gone'].map((page) => `${inSrc} names ${page}, which does not exist`),
    );
  });

  it('pages that the index lacks, or has in another section', () => {
    const files = ['docs/top.md', 'docs/a/x.md', 'docs/a/y.md', 'docs/a/deep/x.md', 'docs/b/z.md'];
    expect(indexFaults('## A\n[x](a/x.md)\n## B\n[y](a/y.md)', files)).toEqual([
      'docs/README.md lacks a/y.md in a',
      'docs/README.md lacks b/z.md in b',
    ]);
  });

  it('limits without a row, and a declaration that is gone', () => {
    const text = 'const a = { x: 1, y: 2 } as const; interface B extends A { readonly z: number; }';
    expect([memberNames({ file: inSrc, text }, 'a'), memberNames({ file: inSrc, text }, 'B')]).toEqual([
      ['x', 'y'],
      ['z'],
    ]);
    const file = 'packages/kv/src/api/limits.ts';
    expect(limitPageFaults('\n| `updateAttempts` |', [[file, 'KvLimits']])).toEqual([]);
    expect(limitPageFaults('updateAttempts', [[file, 'KvLimits']])).toHaveLength(1);
    expect(limitPageFaults('', [[file, 'Gone']])).toEqual([`${file} declares no Gone`]);
  });
});

describe('the repository follows the rules', () => {
  const code = codeFiles();

  it.each(Object.keys(fileRules))('%s', (name) => {
    expect(code.flatMap((source) => fileRules[name]?.(source) ?? [])).toEqual([]);
  });

  it('has no unreachable source file', () => {
    expect([...missingEntries(), ...unreachableSources()]).toEqual([]);
  });

  it('describes every error code, and no other', () => {
    const codes = declaredCodes();
    expect(codes.length).toBeGreaterThan(0);
    const named = code.filter(({ file }) => /\/src\//.test(file)).flatMap((source) => unknownCodes(source, codes));
    expect([...errorPageFaults(read('docs/errors.md').text, codes), ...named]).toEqual([]);
  });

  it('has a row for every limit', () => {
    const tables = ['limits', 'options'].map((name) => read(`docs/reference/${name}.md`).text);
    expect(limitPageFaults(tables.join('\n'))).toEqual([]);
  });

  it('has a page for every package', () => {
    expect(packagePageFaults()).toEqual([]);
  });

  it('has no dead link', () => {
    expect([...pages().flatMap((page) => deadLinks(page)), ...deadAnchors(pages())]).toEqual([]);
  });

  it('names only pages that exist, in messages, comments and alert rules', () => {
    // This file has the rule's samples.
    const sources = [...code, ...configurationFiles(), ...pages()].filter(
      ({ file }) => !file.endsWith('/tidy.test.ts'),
    );
    expect(deadMentions(sources, pages())).toEqual([]);
  });

  it('has only pages that a release can rewrite for an install from npm', () => {
    for (const { file } of pages()) expect(publishedPage(root, file)).not.toContain('allow-git');
  });

  it('lists every page in the index', () => {
    const files = pages().map(({ file }) => file);
    expect(indexFaults(read('docs/README.md').text, files)).toEqual([]);
  });

  it('numbers and lists its decisions', () => {
    expect(decisionFaults()).toEqual([]);
  });
});
