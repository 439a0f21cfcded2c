import { MemorySnapshotStore, type KeptSnapshot, type SnapshotMeta } from '@coterie/raft';
import { storageError, type FileSystem } from '@coterie/wal';
import { readChecked, writeChecked } from './checked-file.js';

/** Serves snapshots from memory, and keeps the newest one and a received one in a file each. */
export class FileSnapshots extends MemorySnapshotStore {
  constructor(
    private readonly disk: { files: FileSystem; dir: string },
    logStart: number,
    bytesMax = 256 << 20,
  ) {
    super({ bytesMax, onReceived: (snapshot) => this.#write('received', snapshot) });
    const read = (name: string) => readChecked<KeptSnapshot>(disk.files, `${disk.dir}/${name}`);
    let newest = read('snapshot');
    // The log has the mark of a received snapshot, and the process ended before it installed that.
    const received = (newest?.head.index ?? 0) < logStart ? read('received') : undefined;
    if (received?.head.index === logStart) {
      this.#promote();
      newest = received;
    }
    if (newest !== undefined) super.keep({ ...newest.head, state: newest.state });
  }

  override keep(snapshot: KeptSnapshot): void {
    super.keep(snapshot);
    this.#write('snapshot', snapshot);
  }

  override installSnapshot(meta: SnapshotMeta): void {
    this.#promote();
    super.installSnapshot(meta);
  }

  #write(name: string, { state, ...head }: KeptSnapshot): void {
    try {
      this.disk.files.syncDirectory(this.disk.dir);
    } catch (error) {
      throw storageError(`cannot sync ${this.disk.dir}`, error);
    }
    writeChecked(this.disk.files, `${this.disk.dir}/${name}`, head, state);
  }

  /** An install cannot wait for a file descriptor. A start repeats a lost rename, so only the next write syncs it. */
  #promote(): void {
    this.disk.files.rename(`${this.disk.dir}/received`, `${this.disk.dir}/snapshot`);
  }
}
