import { describe, expect, it } from 'vitest';
import {
  allExamples,
  exampleFaults,
  examplesOfPage,
  examplesOfSource,
  firstExampleFaults,
  guides,
  undocumentedExports,
} from '../tidy/examples.js';

describe('examples of the documentation', () => {
  it('are found in pages and in doc comments', () => {
    const page = 'text\n```ts\nconst a = 1;\n```\n```sh\nnpm test\n```\n```js run\nconst b = 2;\n```\n';
    expect(examplesOfPage({ file: 'x.md', text: page })).toEqual([
      { at: 'x.md:2', language: 'ts', code: 'const a = 1;\n', words: [] },
      { at: 'x.md:8', language: 'js', code: 'const b = 2;\n', words: ['run'] },
    ]);
    const source =
      'code;\n/**\n * Prose.\n *\n * @example\n * ```ts\n * const a = 1;\n *\n * f(a);\n * ```\n */\nmore;';
    expect(examplesOfSource({ file: 'x.ts', text: source })).toEqual([
      { at: 'x.ts:6', language: 'ts', code: 'const a = 1;\n\nf(a);\n', words: [] },
    ]);
  });

  it('are compiled, and an error names the faulty example', () => {
    const example = (code: string) => ({ at: 'x.md:1', language: 'ts' as const, words: [], code });
    const good = example(
      `import { CoterieError } from '@coterie/errors';\nconsole.log(await Promise.resolve(CoterieError.name));`,
    );
    expect(exampleFaults([good])).toEqual([]);
    expect(exampleFaults([good, example(`import { Wrong } from '@coterie/errors';\nnew Wrong();`)])).toEqual([
      expect.stringMatching(/^x\.md:1 \(line 1 of the example\) .*Wrong/),
    ]);
  });

  it('are type-checked as JavaScript if their fence says so', () => {
    const faults = exampleFaults(
      ['const twice = (n) => 2 * n;', 'const n: number = 1;', `'text'.missing();`].map((code, i) => ({
        at: `x.md:${i}`,
        language: 'js',
        words: ['run'],
        code,
      })),
    );
    expect(faults).toEqual([
      expect.stringMatching(/^x\.md:1 .*annotations/),
      expect.stringMatching(/^x\.md:2 .*missing/),
    ]);
  });

  it('are reported if they open a guide but would not run when pasted', () => {
    const faultsOf = (fence: string, code: string) =>
      firstExampleFaults({ file: 'x.md', text: `\`\`\`${fence}\n${code}\n\`\`\`\n` });
    expect(faultsOf('js run', `import 'coterie/raft';\nimport 'node:fs';`)).toEqual([]);
    expect(faultsOf('sh', 'ls')).toEqual(['x.md has no example']);
    for (const fence of ['js', 'ts run']) expect(faultsOf(fence, '1;')).toEqual([expect.stringContaining('"js run"')]);
    expect(faultsOf('js run', `import '@coterie/raft';`)).toEqual([expect.stringContaining('imports @coterie/raft')]);
    expect(faultsOf('js run', 'await using peer = open();')).toEqual([expect.stringContaining('using declaration')]);
  });

  it('open every guide as plain JavaScript', () => {
    expect(guides().map(({ file }) => file)).toContain('docs/recipes/locks.md');
    expect(guides().flatMap(firstExampleFaults)).toEqual([]);
  });

  it('compile against the sources', () => {
    const examples = allExamples();
    expect(examples.length).toBeGreaterThan(0);
    expect(exampleFaults(examples)).toEqual([]);
  });

  it('are accompanied by a doc comment on every export', () => {
    expect(undocumentedExports()).toEqual([]);
  });
});
