import { expect, it } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { installedApart } from './getting-started/apart.js';
import { readGuides } from './getting-started/page.js';
import { ReaderFolder } from './getting-started/reader.js';
import { Terminal } from './getting-started/terminal.js';

it.skipIf(lacks('bash', 'symlinks'))(
  "the testing guide's jest commands work as shown",
  { timeout: 300_000 },
  async (context) => {
    const jest = installedApart(context, 'jest', '30.5.2');
    const { files, sections } = await readGuides('guides/testing-your-code');
    const steps = sections.flatMap((section) => section.steps.filter(({ needs }) => needs === 'jest'));
    expect(steps.length).toBeGreaterThan(0);
    using folder = new ReaderFolder(files, { jest });
    await using terminal = new Terminal(folder.path);
    for (const { commands, shows } of steps) await terminal.type(commands, shows);
  },
);
