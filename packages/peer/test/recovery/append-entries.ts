import { encodeOpenSession, encodeWrite, type WriteRequest } from '@coterie/kv/commands';
import { DataDir, diskPorts } from '@coterie/mvcc/parts';
import type { Entry } from '@coterie/raft';
import { encodeLocalEntry, localLogOwner } from '../../../mvcc/test/local/log-format.js';
import { encodeEntryBatch } from '../../../raft/test/node/entry-data.js';
import { logMetadata } from '../../src/data-dir/identity.js';
import { append } from '../../src/data-dir/member-log.js';

/** Appends one entry for each list of requests, and records the first ones as committed. @returns the last index */
export async function appendEntries(dataDir: string, lists: readonly WriteRequest[][], committed = 0): Promise<number> {
  const dir = new DataDir(diskPorts(dataDir, undefined));
  const identity = dir.look()!;
  const isStore = 'store' in identity;
  const log = dir.openLog('wal', (isStore ? localLogOwner : logMetadata)(identity as never), false);
  const loaded = log.load();
  const { index: last, term } = loaded.entries.at(-1) ?? loaded.start;
  let sequence = 0;
  const writes = lists.map((list) => list.map((request) => encodeWrite(last + 1, ++sequence, 1, request)));
  const entries = [[encodeOpenSession('0123456789abcdef')], ...writes].map((commands, i): Entry => {
    const [index, batch] = [last + 1 + i, { stampMs: 0, wallMs: 0, commands }];
    if (isStore) return encodeLocalEntry({ index, term, ...batch });
    return { index, term, kind: 'normal', data: encodeEntryBatch(batch) };
  });
  const hardState = { ...loaded.hardState, commit: last + 1 + committed };
  await append(log, { seq: 0, entries, mustSync: true, ...(isStore ? {} : { hardState }) });
  await log.close();
  return last + entries.length;
}
