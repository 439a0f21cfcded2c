import { crc32c, type FileSystem } from '@coterie/wal';

/**
 * The log time that has passed since the last entry. The next process on the directory continues from it. Otherwise
 * that time would be lost when a store's process or all members of a cluster are killed.
 */
export interface TimeNote {
  /** The timestamp of the newest entry that is accounted for. */
  readonly stampMs: number;
  readonly logTimeMs: number;
}

const noteBytes = 20;
const sumAt = 16;

/**
 * The checksum also covers the owner, so a note is valid only in the history that wrote it. Log time from another one
 * would expire leases early. Releases up to 0.3.0 wrote notes with the owner `''`.
 */
function checksum(bytes: Uint8Array, owner: string): number {
  return crc32c(Buffer.concat([bytes.subarray(0, sumAt), Buffer.from(owner)]));
}

/**
 * Writes a note without a sync. It outlives the process, and losing it to a power loss or a disk error only delays
 * expiry.
 *
 * @param owner the cluster's uid, or the id of a single-process store
 */
export function writeTimeNote(files: FileSystem, path: string, { stampMs, logTimeMs }: TimeNote, owner: string): void {
  const bytes = new Uint8Array(noteBytes);
  const view = new DataView(bytes.buffer);
  view.setFloat64(0, stampMs, true);
  view.setFloat64(8, logTimeMs, true);
  view.setUint32(sumAt, checksum(bytes, owner), true);
  try {
    const file = files.open(path, files.exists(path) ? 'write' : 'create', 'fail');
    try {
      files.write(file, bytes, 0);
    } finally {
      files.close(file);
    }
  } catch {
    // The next one may succeed.
  }
}

/** The last note. Undefined if it is missing, torn, or of another owner. */
export function readTimeNote(files: FileSystem, path: string, owner: string): TimeNote | undefined {
  try {
    if (!files.exists(path)) return undefined;
    const bytes = files.readFile(path);
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    if (bytes.length !== noteBytes) return undefined;
    const sum = view.getUint32(sumAt, true);
    if (sum !== checksum(bytes, owner) && sum !== checksum(bytes, '')) return undefined;
    return { stampMs: view.getFloat64(0, true), logTimeMs: view.getFloat64(8, true) };
  } catch {
    return undefined;
  }
}

/** Durably removes the note of a directory that starts another history. */
export function removeTimeNote(files: FileSystem, dir: string, path: string): void {
  if (!files.exists(path)) return;
  files.unlink(path);
  files.syncDirectory(dir);
}

/**
 * A kill may delay an expiry by this fraction of the remaining time, within the bounds below. A minute is acceptable
 * for an expiry that is a day away, but not for one that is a second away.
 */
const lostShare = 1 / 10;
const lostMsMin = 100;
const lostMsMax = 60_000;

/**
 * Whether it is time for another note.
 *
 * @param notedMs the log time of the last one
 * @param nextEndMs when the next lease ends
 */
export function isNoteDue({ stampMs, logTimeMs }: TimeNote, notedMs: number, nextEndMs: number): boolean {
  const toleratedMs = Math.min(lostMsMax, Math.max(lostMsMin, (nextEndMs - logTimeMs) * lostShare));
  return logTimeMs - Math.max(stampMs, notedMs) >= toleratedMs;
}
