import type { Entry, Index, LogStorage, RaftNode } from '@coterie/raft';
import { crc32c } from '@coterie/wal';
import type { LogSample } from '../network/control-message.js';

/** Two entries with the same index and term differ in their first bytes, which hold the timestamp and the session. */
const sampledBytes = 512;
/** The most pending disk reads. Further requests are dropped, and their senders retry. */
const openReadsMax = 64;

/** Samples the local log, from memory or disk, for comparison with other members' logs. */
export class LogSamples {
  readonly #node: Pick<RaftNode, 'entryAt' | 'termAt'>;
  readonly #log: Pick<LogStorage, 'read'>;
  readonly #during: (work: () => void) => void;
  #openReads = 0;

  /** @param during runs work unless the member has stopped */
  constructor(
    node: Pick<RaftNode, 'entryAt' | 'termAt'>,
    log: Pick<LogStorage, 'read'>,
    during: (work: () => void) => void,
  ) {
    this.#node = node;
    this.#log = log;
    this.#during = during;
  }

  /** Samples an entry without I/O. For an entry that is not in memory, at most the term is known. */
  inMemory(index: Index): LogSample | undefined {
    const entry = this.#node.entryAt(index);
    if (entry !== undefined) return sampleOf(entry);
    const term = this.#node.termAt(index);
    return term === undefined ? undefined : [index, term, 0];
  }

  isOnDiskAlone(index: Index): boolean {
    const node = this.#node;
    // The log also knows the term of the entry before its first.
    const inLog = node.termAt(index - 1) !== undefined && node.termAt(index) !== undefined;
    return inLog && node.entryAt(index) === undefined;
  }

  /** Samples an entry from disk. If it is damaged or already released, only its term is known. */
  read(index: Index, done: (sample: LogSample) => void): void {
    if (this.#openReads >= openReadsMax) return;
    this.#openReads++;
    const term = this.#node.termAt(index)!;
    this.#log.read!({ index, term }, 1, (_error, [entry]) => {
      this.#openReads--;
      this.#during(() => done(entry === undefined ? [index, term, 0] : sampleOf(entry)));
    });
  }
}

/** Whether two samples of one index can be of the same entry. */
export function isSame([, term, digest]: LogSample, [, otherTerm, otherDigest]: LogSample): boolean {
  return term === otherTerm && (digest === otherDigest || digest === 0 || otherDigest === 0);
}

function sampleOf({ index, term, data }: Entry): LogSample {
  return [index, term, crc32c(data.subarray(0, sampledBytes), data.length)];
}
