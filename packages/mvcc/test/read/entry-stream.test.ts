import { CoterieError } from '@coterie/errors';
import type { KeyedRecord, StoreView } from '@coterie/store';
import { expect, it } from 'vitest';
import { EntryStream, type StreamHost } from '../../src/read/entry-stream.js';

const entry = (key: string): KeyedRecord => ({
  key,
  record: { value: Uint8Array.of(1), createRevision: 2, modRevision: 2, version: 1, lease: 0, crc32c: 0 },
});

it('a stream resumes at the same revision when the store evicts its view', async () => {
  const opened: (number | undefined)[] = [];
  const open = (revision: number | undefined): Promise<StoreView> => {
    opened.push(revision);
    const first = opened.length === 1;
    async function* scan({ range }: { range: { start: string } }) {
      await Promise.resolve();
      if (!first) yield [entry('b'), entry('c')].filter(({ key }) => key >= range.start);
      else {
        yield [entry('a')];
        throw new CoterieError('ERR_OVERLOADED', { message: 'what the view holds back is needed' });
      }
    }
    return Promise.resolve({ revision: 7, scan, close: () => Promise.resolve() } as unknown as StoreView);
  };
  const nothing = (): void => undefined;
  const host: StreamHost = { checkOpen: nothing, open, active: nothing, idle: nothing, ended: nothing };
  const stream = new EntryStream({ range: { start: '' }, reverse: false }, host);
  const keys: string[] = [];
  for (let page = await stream.next(); page !== undefined; page = await stream.next())
    keys.push(...page.map(({ key }) => key));
  expect([keys, opened]).toEqual([
    ['a', 'b', 'c'],
    [undefined, 7],
  ]);
});
