import type { BackgroundFiles, FileHandle } from '@coterie/wal';
import { completion } from '../completion.js';
import type { Retry } from '../system-descriptor-wait.js';
import type { ChangeAssembler } from './change-assembler.js';
import { corruptHistory } from './event-codec.js';
import { segmentName, type HistorySegment } from './manifest.js';

interface OpenFile {
  readonly file: Promise<FileHandle>;
  readers: number;
}

/** How many files stay open between reads of single changes. Opening and closing cost twice as much as such a read. */
const keptFilesMax = 128;

/** Reads history files. Reads of a file share one descriptor. */
export class SegmentFiles {
  readonly #files: BackgroundFiles;
  readonly #directory: string;
  readonly #sliceBytes: number;
  readonly #retry: Retry;
  readonly #open = new Map<number, OpenFile>();
  #closed = false;

  constructor(files: BackgroundFiles, directory: string, sliceBytes: number, retry: Retry) {
    this.#retry = retry;
    this.#files = files;
    this.#directory = directory;
    this.#sliceBytes = sliceBytes;
  }

  read(segment: HistorySegment, offset: number, bytes: number): Promise<Buffer> {
    return this.#withFile(segment, true, (file) => this.#read(file, segment, offset, Buffer.allocUnsafe(bytes)));
  }

  /** Closes the files that are not being read. Never rejects: a file that was only read loses nothing. */
  async closeIdle(): Promise<void> {
    const idle = [...this.#open].filter(([, { readers }]) => readers === 0);
    await Promise.allSettled(idle.map(([ordinal]) => this.#close(ordinal)));
  }

  /** Reads in progress close their own files. */
  close(): Promise<void> {
    this.#closed = true;
    return this.closeIdle();
  }

  /** Deletes a file that is not being read. Some file systems cannot delete an open one. */
  unlink(ordinal: number, done: (error: Error | undefined) => void): void {
    const unlink = (): void => this.#files.unlink(this.#path(ordinal), done);
    if (this.#open.has(ordinal)) this.#close(ordinal).then(unlink, unlink);
    else unlink();
  }

  /**
   * Passes frames to an assembler, until it has `maxBytes` or the segment ends.
   *
   * @returns the offset of the first unread frame
   */
  scan(segment: HistorySegment, offset: number, assembler: ChangeAssembler, maxBytes: number): Promise<number> {
    return this.#withFile(segment, false, async (file) => {
      let at = offset;
      let need = 0;
      let space = Buffer.alloc(0);
      while (at < segment.bytes) {
        const wanted = Math.min(Math.max(need, this.#sliceBytes), segment.bytes - at);
        if (wanted < need) throw corruptHistory(`it claims ${need} bytes where ${wanted} are left of its file`);
        // Assembled changes point into their buffer. Without any, it is reused, so indexing leaves little garbage.
        if (assembler.bytes > 0 || space.length < wanted) space = Buffer.allocUnsafeSlow(wanted);
        const taken = assembler.take(await this.#read(file, segment, at, space.subarray(0, wanted)), maxBytes);
        at += taken.used;
        need = taken.need;
        if (need === 0) return at;
      }
      if (!assembler.whole) throw corruptHistory(`file ${segmentName(segment.ordinal)} ends inside a revision`);
      return at;
    });
  }

  async #read(file: FileHandle, segment: HistorySegment, at: number, into: Buffer): Promise<Buffer> {
    const got = await completion<number>((done) => this.#files.read(file, into, at, done));
    if (got === into.length) return into;
    throw corruptHistory(`file ${segmentName(segment.ordinal)} ends at ${at + got} of ${segment.bytes}`);
  }

  async #withFile<T>({ ordinal }: HistorySegment, keep: boolean, read: (file: FileHandle) => Promise<T>): Promise<T> {
    const shared = this.#open.get(ordinal) ?? {
      file: this.#retry(() => completion<FileHandle>((done) => this.#files.open(this.#path(ordinal), 'read', done))),
      readers: 0,
    };
    this.#open.set(ordinal, shared);
    shared.readers++;
    let kept = false;
    try {
      const result = await read(await shared.file);
      kept = keep && !this.#closed && this.#open.size <= keptFilesMax;
      return result;
    } finally {
      if (--shared.readers === 0 && !kept) await this.#close(ordinal);
    }
  }

  async #close(ordinal: number): Promise<void> {
    const opening = this.#open.get(ordinal)!.file;
    this.#open.delete(ordinal);
    const file = await opening;
    await completion<undefined>((done) => this.#files.close(file, done));
  }

  #path(ordinal: number): string {
    return `${this.#directory}/${segmentName(ordinal)}`;
  }
}
