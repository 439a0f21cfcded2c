import type { SnapshotSource } from '@coterie/raft';
import { CoterieError } from '@coterie/errors';
import { type BackgroundFiles, type FileHandle, storageError } from '@coterie/wal';
import { completion } from '../completion.js';
import type { StoreState } from '../types.js';
import { writeExport, type ExportSource } from './snapshot-export.js';

interface ExportedFile {
  readonly path: string;
  readonly file: FileHandle;
  readonly size: number;
}

interface Export {
  readonly written: Promise<ExportedFile>;
  readers: number;
  removed: boolean;
}

/**
 * The snapshot files that are being sent. Transfers of one checkpoint share a file until the first of them ends.
 *
 * A transfer may end because the receiver found the file damaged. If the file stayed shared while it has any reader,
 * several retrying members could keep it in use forever. So the next transfer gets a new file. There are never more
 * files than transfers.
 */
export class SnapshotExports {
  readonly #files: BackgroundFiles;
  readonly #path: (index: number, count: number) => string;
  /** The exports that new transfers may join. */
  readonly #byState = new Map<StoreState, Export>();
  readonly #open = new Set<Export>();
  #count = 0;

  constructor(files: BackgroundFiles, path: (index: number, count: number) => string) {
    this.#files = files;
    this.#path = path;
  }

  /** Exports a checkpoint, or joins its export. @throws CoterieError ERR_CORRUPT, ERR_STORAGE */
  async open(source: ExportSource): Promise<SnapshotSource> {
    const { state } = source;
    const shared = this.#byState.get(state) ?? { written: this.#write(source), readers: 0, removed: false };
    this.#byState.set(state, shared);
    this.#open.add(shared);
    shared.readers++;
    try {
      const exported = await shared.written;
      return this.#source(exported, shared, () => this.#leave(state, shared));
    } catch (error) {
      await this.#leave(state, shared);
      throw error;
    }
  }

  /** Ends all exports. Reads of an open source fail from then on. */
  async close(): Promise<void> {
    this.#byState.clear();
    await Promise.all([...this.#open].map((shared) => this.#drop(shared)));
  }

  async #write(source: ExportSource): Promise<ExportedFile> {
    // Both are held before the first await, while they still belong to the exported checkpoint.
    const { manifest, release } = source.history.hold();
    source.image.hold();
    const path = this.#path(source.state.appliedIndex, ++this.#count);
    try {
      const file = await completion<FileHandle>((done) => this.#files.open(path, 'create', done));
      try {
        return { path, file, size: await writeExport(this.#files, file, { ...source, manifest }) };
      } catch (error) {
        await this.#remove(path, file);
        throw error;
      }
    } catch (error) {
      throw storageError('cannot export a snapshot', error);
    } finally {
      release();
      source.image.release();
    }
  }

  #source({ file, size }: ExportedFile, shared: Export, leave: () => Promise<void>): SnapshotSource {
    let open = true;
    return {
      size,
      read: async (offset, length) => {
        if (!open || shared.removed) throw new CoterieError('ERR_CLOSED', { message: 'the snapshot is closed' });
        const bytes = Buffer.allocUnsafeSlow(Math.max(0, Math.min(length, size - offset)));
        try {
          const got = await completion<number>((done) => this.#files.read(file, bytes, offset, done));
          return bytes.subarray(0, got);
        } catch (error) {
          throw storageError('cannot read the snapshot', error);
        }
      },
      close: async () => {
        if (!open) return;
        open = false;
        await leave();
      },
    };
  }

  async #leave(state: StoreState, shared: Export): Promise<void> {
    if (this.#byState.get(state) === shared) this.#byState.delete(state);
    if (--shared.readers > 0) return;
    await this.#drop(shared);
  }

  async #drop(shared: Export): Promise<void> {
    if (shared.removed) return;
    shared.removed = true;
    this.#open.delete(shared);
    const exported = await shared.written.catch(() => undefined);
    if (exported !== undefined) await this.#remove(exported.path, exported.file);
  }

  /** A file that cannot be removed now is removed at the next start. */
  async #remove(path: string, file: FileHandle): Promise<void> {
    await completion<undefined>((done) => {
      this.#files.close(file, () => this.#files.unlink(path, () => done(undefined)));
    });
  }
}
