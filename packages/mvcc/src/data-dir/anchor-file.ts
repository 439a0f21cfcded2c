import type { FileSystem } from '@coterie/wal';
import type { ClockReading } from './clock-reading.js';

/** The JSON in the file `ANCHOR`. Releases 0.4.0 to 0.9.0 write the clocks, `owner` and `logTimeMs`. */
export interface Anchor extends ClockReading {
  /**
   * A store's id, or a member's cluster and incarnation. Releases up to 0.9.0 append a term, and ignore an anchor
   * without one.
   */
  readonly owner: string;
  readonly logTimeMs: number;
  /** The newest timestamp that was applied. */
  readonly stampMs?: number | undefined;
  /** Set after the wall clock has gone back. */
  readonly setBack?: SetBack | undefined;
  /** Set by a restore: the last index of the log that it created. The anchor's time is that of the backup. */
  readonly restoredIndex?: number | undefined;
}

/** What the wall clock showed before it went back. */
export interface SetBack {
  /** The wall clock minus log time. */
  readonly originMs: number;
  /** The log time at which the last TTL that began before then has ended. */
  readonly untilMs: number;
}

/**
 * The file is padded to one size and overwritten in place. So a killed process cannot leave it empty, and a full disk
 * does not prevent a write.
 */
const fileBytes = 1024;

/** Never throws. After a failure, the earlier anchor is either still true, or is recognized as outdated. */
export function writeAnchor(files: FileSystem, path: string, anchor: Anchor, sync: boolean): void {
  try {
    const file = files.open(path, files.exists(path) ? 'write' : 'create', 'fail');
    try {
      files.write(file, Buffer.from(JSON.stringify(anchor).padEnd(fileBytes)), 0);
      if (sync) files.datasync(file);
    } finally {
      files.close(file);
    }
  } catch {
    // The next one may succeed.
  }
}

/** Undefined if the file is missing, torn, or of another owner. */
export function readAnchor(files: FileSystem, path: string, owner: string): Anchor | undefined {
  try {
    const anchor = JSON.parse(Buffer.from(files.readFile(path)).toString()) as Anchor;
    const { logTimeMs, wallMs, uptimeMs, setBack } = anchor;
    const numbers = [logTimeMs, wallMs, uptimeMs, ...(setBack ? [setBack.originMs, setBack.untilMs] : [])];
    return `${anchor.owner} `.startsWith(`${owner} `) && numbers.every(Number.isFinite) ? anchor : undefined;
  } catch {
    return undefined;
  }
}
