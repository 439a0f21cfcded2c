import { storageError } from '@coterie/wal';
import type { DataDirPorts } from './data-dir-ports.js';

/**
 * The store that a rebuild replaces, in `store.damaged`. It is kept until the rebuild has succeeded, because the other
 * members may be lost before that. A directory in memory keeps none.
 */
export class DamagedStoreCopy {
  readonly #ports: DataDirPorts;
  readonly #path: string;

  constructor(ports: DataDirPorts) {
    this.#ports = ports;
    this.#path = `${ports.dir}/store.damaged`;
  }

  exists(): boolean {
    return this.#ports.files.exists(this.#path);
  }

  /** Moves a closed store here, unless one is kept already. */
  async keep(store: string): Promise<void> {
    if (this.#ports.files.exists(store) && !this.exists()) await this.#move(store, this.#path);
  }

  /**
   * Renames it first, so that a crash cannot leave a part of it that passes for the whole. Idempotent.
   *
   * @throws CoterieError ERR_STORAGE
   */
  async remove(): Promise<void> {
    const { dir, files, ordered } = this.#ports;
    const obsolete = `${dir}/store.obsolete`;
    try {
      if (files.exists(obsolete)) await ordered.destroy(obsolete);
      if (!this.exists()) return;
      await this.#move(this.#path, obsolete);
      await ordered.destroy(obsolete);
    } catch (error) {
      throw storageError('cannot remove the damaged store', error);
    }
  }

  async #move(from: string, to: string): Promise<void> {
    const { dir, files, renameDirectory } = this.#ports;
    if (renameDirectory === undefined) return;
    await renameDirectory(from, to);
    files.syncDirectory(dir);
  }
}
