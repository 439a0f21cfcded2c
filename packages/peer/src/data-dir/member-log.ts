import { CoterieError } from '@coterie/errors';
import type { AppendBatch, LoadedLog } from '@coterie/raft';
import type { LogToResume } from '@coterie/wal';
import type { Identity } from './identity.js';
import type { MemberLog, PeerStorage } from './storage.js';

/** The term of an entry in a loaded log. Undefined if the index is outside the log. */
export function termAt({ start, entries }: LoadedLog, index: number): number | undefined {
  return index === start.index ? start.term : entries[index - start.index - 1]?.term;
}

/** Adapts a fully loaded log. */
export function wholeLog(loaded: LoadedLog): LogToResume {
  return {
    start: loaded.start,
    lastIndex: loaded.entries.at(-1)?.index ?? loaded.start.index,
    termAt: (index) => termAt(loaded, index),
    from: () => Promise.resolve(loaded),
  };
}

/** @throws CoterieError ERR_CORRUPT if a member's log is missing, and with it the member's vote */
export function requireLog(storage: Pick<PeerStorage, 'hasLog'>, identity: Identity): void {
  if (storage.hasLog(identity)) return;
  throw new CoterieError('ERR_CORRUPT', { message: 'the data directory belongs to a member, but its log is missing' });
}

/** Opens and loads the log for the duration of `work`. A log has one owner at a time, so it is always closed again. */
export async function withLog<T>(
  storage: PeerStorage,
  identity: Identity,
  work: (log: MemberLog, loaded: LoadedLog) => Promise<T>,
): Promise<T> {
  const log = storage.openLog(identity);
  try {
    return await work(log, log.load());
  } finally {
    await log.close();
  }
}

/** `log.append` as a promise. */
export function append(log: MemberLog, batch: AppendBatch): Promise<void> {
  return new Promise((resolve, reject) => {
    log.append(batch, (error) => (error === undefined ? resolve() : reject(error)));
  });
}
