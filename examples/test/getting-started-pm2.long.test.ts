import fs from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { readGuides } from './getting-started/page.js';
import { ReaderFolder } from './getting-started/reader.js';
import { Terminal } from './getting-started/terminal.js';

/** Gives the shell a PM2 daemon of its own, which never contacts PM2's servers. */
const ownPm2 = `unset \${!PM2_@} \${!KEYMETRICS_@}
export PM2_HOME=$PWD/pm2 PM2_DISCRETE_MODE=true PM2_DISABLE_VERSION_CHECK=true PM2_NO_INTERACTION=true`;

const patienceMs = 120_000;

/** The lines that the workers of the matching applications have printed. */
function reportsOf(folder: string, apps: RegExp): string[] {
  const logs = path.join(folder, 'pm2/logs');
  const outputs = fs.readdirSync(logs).filter((file) => file.includes('-out') && apps.test(file));
  return outputs.flatMap((file) => fs.readFileSync(path.join(logs, file), 'utf8').match(/^report of .*\n/gm) ?? []);
}

it.skipIf(lacks('bash', 'symlinks'))('the guide runs a cron job once under PM2', { timeout: 600_000 }, async () => {
  const { files, sections } = await readGuides('guides/getting-started');
  const steps = sections.flatMap((section) => section.steps);
  // One machine, three members, and the two that remain.
  const running = [/^jobs-/, /^[abc]-/, /^[abc]-/];
  expect(steps).toHaveLength(running.length);
  using folder = new ReaderFolder(files);
  await using terminal = new Terminal(folder.path);
  await terminal.type(ownPm2, []);
  try {
    for (const [i, { commands, shows }] of steps.entries()) {
      await terminal.type(commands, shows, patienceMs);
      const reports = (): string[] => reportsOf(folder.path, running[i]!);
      const before = reports().length;
      await expect.poll(() => reports().length, { timeout: patienceMs }).toBeGreaterThanOrEqual(before + 4);
      const printed = reports();
      expect(printed).toEqual([...new Set(printed)]);
    }
  } finally {
    // The daemon leaves the shell's process group, so it would outlive the terminal.
    await terminal.type('npx pm2 kill', [], patienceMs);
  }
});
