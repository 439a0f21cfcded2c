import type { LogToResume } from '@coterie/mvcc';
import type { LoadedLog } from '@coterie/raft';

/** The term of an entry of a log as it was loaded; undefined where the log does not reach. */
export function termAt({ start, entries }: LoadedLog, index: number): number | undefined {
  return index === start.index ? start.term : entries[index - start.index - 1]?.term;
}

/** A log that was loaded as a whole. */
export function wholeLog(loaded: LoadedLog): LogToResume {
  return {
    start: loaded.start,
    lastIndex: loaded.entries.at(-1)?.index ?? loaded.start.index,
    termAt: (index) => termAt(loaded, index),
    from: () => Promise.resolve(loaded),
  };
}
