import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { quickStart, readGuides, readPage } from './getting-started/page.js';
import { ReaderFolder } from './getting-started/reader.js';
import { Terminal } from './getting-started/terminal.js';

const { files, sections } = await readGuides('guides/http-service');

it("the parser extracts a page's files, commands and expected output", () => {
  const page =
    '# A\n```ts a.mjs\n1;\n```\n## B\n```sh run\nls\n```\n\n```text\na.mjs\n```\n```sh\nrm a.mjs\n```\n```sh run jest\nnpx jest\n```\n';
  expect(readPage(page)).toEqual({
    files: new Map([['a.mjs', '1;\n']]),
    sections: [
      {
        title: 'B',
        steps: [
          { commands: 'ls\n', shows: ['a.mjs'] },
          { commands: 'npx jest\n', shows: [], needs: 'jest' },
        ],
      },
    ],
  });
});

describe.skipIf(lacks('bash', 'curl', 'symlinks'))('on a terminal', () => {
  it('missing expected output fails the step', async () => {
    using folder = new ReaderFolder(files);
    await using terminal = new Terminal(folder.path);
    await terminal.type('echo one; echo two 2', ['two …']);
    await expect(terminal.type('echo one', ['two …'], 500)).rejects.toThrow(/did not show\n {2}two/);
  });

  // One folder and one shell for all, as a reader has them: no program may trip over what those before it left.
  describe("the guide's commands print what it shows", () => {
    let folder: ReaderFolder;
    let terminal: Terminal;
    beforeAll(async () => {
      const program = await quickStart(new URL('../../README.md', import.meta.url));
      folder = new ReaderFolder(new Map([...files, ['quick-start.mjs', program]]));
      terminal = new Terminal(folder.path);
    });
    afterAll(async () => {
      await terminal[Symbol.asyncDispose]();
      folder[Symbol.dispose]();
    });

    it('after the quick start', () => terminal.type('node quick-start.mjs', ['invoice 1']));

    it.each(sections)('$title', async ({ steps }) => {
      for (const { commands, shows } of steps) await terminal.type(commands, shows);
    });
  });
});
