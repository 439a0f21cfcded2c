import type { Entry, Index, LogStorage, RaftNode } from '@coterie/raft';
import { crc32c } from '@coterie/wal';
import type { LogSample } from '../network/control-message.js';

/** What tells two entries of one index and term apart stands at their front: the stamp and the session. */
const sampledBytes = 512;
/** Reads that wait for the disk. Beyond it a question counts as lost on its way, and is asked again. */
const openReadsMax = 64;

/** Samples of the own log, from memory or from the disk, to be compared with those of other members. */
export class LogSamples {
  readonly #node: Pick<RaftNode, 'entryAt' | 'termAt'>;
  readonly #log: Pick<LogStorage, 'read'>;
  readonly #during: (work: () => void) => void;
  #openReads = 0;

  /** @param during does work unless the member has stopped */
  constructor(
    node: Pick<RaftNode, 'entryAt' | 'termAt'>,
    log: Pick<LogStorage, 'read'>,
    during: (work: () => void) => void,
  ) {
    this.#node = node;
    this.#log = log;
    this.#during = during;
  }

  /** What the memory knows: of an entry that is not in it, the term at most. */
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

  /** Of an entry that is on the disk alone. Where it is damaged, or released meanwhile, only its term is known. */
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

/** Whether nothing that is known of two entries of one index tells them apart. */
export function isSame([, term, digest]: LogSample, [, otherTerm, otherDigest]: LogSample): boolean {
  return term === otherTerm && (digest === otherDigest || digest === 0 || otherDigest === 0);
}

function sampleOf({ index, term, data }: Entry): LogSample {
  return [index, term, crc32c(data.subarray(0, sampledBytes), data.length)];
}
