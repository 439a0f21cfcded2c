import { Watchdog } from '@coterie/backups/parts';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import fs from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ManualClock } from '../../backups/test/manual-clock.js';
import { report } from '../src/errors.js';
import { readSettings } from '../src/serve/sources.js';

const fresh = temporaryPaths();

test.each([
  ['backupTo:', [/backupTo .* no backups/]],
  ["backup-to: b\nbackup-encrypt-to: ''", [/backup-encrypt-to .* not encrypted/]],
  ['backupTo: b\nbackupSchedule:', []],
])('the file %j is accepted, with a warning if it harms backups', async (text, expected) => {
  const file = fresh();
  fs.writeFileSync(file, text);
  const warnings: string[] = [];
  await readSettings(['--config', file], {}, (message) => warnings.push(message));
  expect(warnings).toEqual(expected.map((each) => expect.stringMatching(each)));
});

test('a stalled listing does not advise --timeout, which has no effect on it', async () => {
  const printed = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => printed.mockRestore());
  const clock = new ManualClock();
  const listing = new Watchdog(clock).run('listing', new AbortController().signal, () => new Promise(() => undefined));
  clock.advance(3_600_000);
  expect(await listing.catch((error: unknown) => report(error, 'backups'))).toBe(4);
  expect(printed.mock.calls).toEqual([[expect.stringMatching(/ms; check the storage/)]]);
});
