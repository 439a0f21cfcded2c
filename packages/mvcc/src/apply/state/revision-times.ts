import { ByteReader, ByteWriter, corrupt } from '@coterie/kv/commands';

/** The newest revision at a log time. */
interface Mark {
  readonly logTimeMs: number;
  readonly revision: number;
}

/** No two marks are closer than this, in ms. */
const gapMs = 100;
const marksMax = 512;
const format = 2;

/**
 * The age of revisions, in log time. It is replicated, so that history expires on time despite leader changes and
 * restarts. Old marks are thinned out, so an hour-old revision may appear some minutes younger.
 */
export class RevisionTimes {
  readonly #marks: Mark[];

  constructor(marks: readonly Mark[] = []) {
    this.#marks = [...marks];
  }

  /** Call this after an entry is applied. */
  note(logTimeMs: number, revision: number): void {
    const marks = this.#marks;
    const last = marks.at(-1);
    if (last !== undefined && (revision <= last.revision || logTimeMs - last.logTimeMs < gapMs)) return;
    marks.push({ logTimeMs, revision });
    if (marks.length > marksMax) marks.splice(this.#mostRedundant(logTimeMs), 1);
  }

  /** The mark whose neighbours are closest together, relative to its age. */
  #mostRedundant(nowMs: number): number {
    const marks = this.#marks;
    let found = 1;
    let least = Infinity;
    for (let at = 1; at < marks.length - 1; at++) {
      const gap = (marks[at + 1]!.logTimeMs - marks[at - 1]!.logTimeMs) / (nowMs - marks[at]!.logTimeMs);
      if (gap >= least) continue;
      least = gap;
      found = at;
    }
    return found;
  }

  /** Drops the marks of compacted revisions. */
  compacted(revision: number): void {
    const kept = this.#marks.findIndex((mark) => mark.revision > revision);
    this.#marks.splice(0, kept === -1 ? this.#marks.length : kept);
  }

  /** The newest revision known to exist at this log time, or 0. */
  at(logTimeMs: number): number {
    return this.#marks.findLast((mark) => mark.logTimeMs <= logTimeMs)?.revision ?? 0;
  }

  /** The marks share the sessions' part of a checkpoint, because the checkpoint format predates them. */
  encodeWith(sessions: Uint8Array): Uint8Array {
    const out = new ByteWriter(sessions.length + 16 * (this.#marks.length + 1));
    out.u8(format);
    out.uint(this.#marks.length);
    for (const { logTimeMs, revision } of this.#marks) {
      out.f64(logTimeMs);
      out.uint(revision);
    }
    out.raw(sessions);
    return out.finish();
  }
}

/**
 * The inverse of `encodeWith`. It also accepts bare sessions, as stored below the feature level `endings`.
 *
 * @throws CoterieError ERR_CORRUPT
 */
export function withoutTimes(bytes: Uint8Array): { readonly times: RevisionTimes; readonly sessions: Uint8Array } {
  if (bytes[0] !== format) return { times: new RevisionTimes(), sessions: bytes };
  const from = new ByteReader(bytes.subarray(1));
  const marks: Mark[] = [];
  for (let count = from.uint(marksMax); count > 0; count--) {
    const mark = { logTimeMs: from.f64(), revision: from.uint() };
    const last = marks.at(-1);
    const ascending = last === undefined || (mark.logTimeMs > last.logTimeMs && mark.revision > last.revision);
    if (!Number.isFinite(mark.logTimeMs) || !ascending) throw corrupt('times of revisions that go back');
    marks.push(mark);
  }
  return { times: new RevisionTimes(marks), sessions: from.rest() };
}
