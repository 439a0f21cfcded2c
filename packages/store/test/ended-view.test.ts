import { CoterieError } from '@coterie/errors';
import { expect, it } from 'vitest';
import { DeletedRuns } from '../src/images/deleted-runs.js';
import { LiveView, type ViewSource } from '../src/read/live-view.js';

it('a pending read of an ended view reports why it ended, not the resulting disk error', async () => {
  let answer: (error: Error) => void = () => undefined;
  const nothing = (): void => undefined;
  const memory = { openView: nothing, closeView: nothing };
  const source = {
    image: {
      deletedRuns: new DeletedRuns(),
      hold: nothing,
      release: nothing,
      iterate: () => ({ next: () => new Promise((_, reject) => (answer = reject)), close: nothing }),
    },
    memtables: { active: memory },
    revision: 2,
    closed: nothing,
  };
  const view = new LiveView(source as unknown as ViewSource);
  const page = view.scan({ range: { start: '' }, reverse: false, pageBytes: 1 }).next();
  view.end(() => new CoterieError('ERR_OVERLOADED', { message: 'its memory is needed' }));
  answer(new Error('Snapshot is not open'));
  await expect(page).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
});
