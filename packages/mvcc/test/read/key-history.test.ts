import { CoterieError } from '@coterie/errors';
import { resolveLimits } from '@coterie/kv/commands';
import type { Store } from '@coterie/store';
import { expect, test } from 'vitest';
import { Reads } from '../../src/read/reads.js';

/** Reads at revision 100 from a store whose first reads are each ended by a compaction to one of these revisions. */
function readDuring(compactions: number[]): ReturnType<Reads['versions']> {
  const position = { revision: 100, compactRevision: 1 };
  const versions: Store['versions'] = () => {
    const compactRevision = compactions.shift();
    if (compactRevision === undefined) return Promise.resolve({ versions: [{ revision: 99, reason: 'expired' }] });
    Object.assign(position, { compactRevision, revision: 200 });
    return Promise.reject(new CoterieError('ERR_COMPACTED', { message: 'compacted', compactRevision }));
  };
  const reads = new Reads({ versions } as Store, position, resolveLimits({}), {
    defer: (run) => void setImmediate(run),
  });
  return reads.versions({ key: 'k', consistency: 'serializable', revision: 100, limit: 10 });
}

test("a key's history read retries after a compaction, up to a limit, unless its revision is gone", async () => {
  expect((await readDuring([5, 6])).events).toEqual([{ type: 'delete', key: 'k', modRevision: 99, reason: 'expired' }]);
  await expect(readDuring([101])).rejects.toMatchObject({ code: 'ERR_COMPACTED' });
  await expect(readDuring([2, 3, 4, 5, 6, 7, 8, 9])).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
});
