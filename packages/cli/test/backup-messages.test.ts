import { Watchdog } from '@coterie/backups/parts';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ManualClock } from '../../backups/test/manual-clock.js';
import { report } from '../src/errors.js';

test('a stalled listing does not advise --timeout, which has no effect on it', async () => {
  const printed = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => printed.mockRestore());
  const clock = new ManualClock();
  const listing = new Watchdog(clock).run('listing', new AbortController().signal, () => new Promise(() => undefined));
  clock.advance(3_600_000);
  expect(await listing.catch((error: unknown) => report(error, 'backups'))).toBe(4);
  expect(printed.mock.calls).toEqual([[expect.stringMatching(/ms; check the storage/)]]);
});
