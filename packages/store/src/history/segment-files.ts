import type { BackgroundFiles, FileHandle } from '@coterie/wal';
import { completion } from '../completion.js';
import type { ChangeAssembler } from './change-assembler.js';
import { corruptHistory } from './event-codec.js';
import { segmentName, type HistorySegment } from './manifest.js';

/** Reads history files. Concurrent reads of a file share one descriptor, and no descriptor outlives its reads. */
export class SegmentFiles {
  readonly #files: BackgroundFiles;
  readonly #directory: string;
  readonly #sliceBytes: number;
  readonly #open = new Map<number, { readonly file: Promise<FileHandle>; readers: number }>();

  constructor(files: BackgroundFiles, directory: string, sliceBytes: number) {
    this.#files = files;
    this.#directory = directory;
    this.#sliceBytes = sliceBytes;
  }

  path(ordinal: number): string {
    return `${this.#directory}/${segmentName(ordinal)}`;
  }

  read(segment: HistorySegment, offset: number, bytes: number): Promise<Buffer> {
    return this.#withFile(segment, (file) => this.#read(file, segment, offset, Buffer.allocUnsafe(bytes)));
  }

  /**
   * Passes frames to an assembler, until it has `maxBytes` or the segment ends.
   *
   * @returns the offset of the first unread frame
   */
  scan(segment: HistorySegment, offset: number, assembler: ChangeAssembler, maxBytes: number): Promise<number> {
    return this.#withFile(segment, async (file) => {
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

  async #withFile<T>({ ordinal }: HistorySegment, read: (file: FileHandle) => Promise<T>): Promise<T> {
    const shared = this.#open.get(ordinal) ?? {
      file: completion<FileHandle>((done) => this.#files.open(this.path(ordinal), 'read', done)),
      readers: 0,
    };
    this.#open.set(ordinal, shared);
    shared.readers++;
    try {
      return await read(await shared.file);
    } finally {
      if (--shared.readers === 0) {
        this.#open.delete(ordinal);
        const file = await shared.file;
        await completion<undefined>((done) => this.#files.close(file, done));
      }
    }
  }
}
