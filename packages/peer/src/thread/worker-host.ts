import { CoterieError } from '@coterie/errors';
import { inMemory, type CallControl } from '@coterie/kv';
import { directoryError, diskPorts, type DataDirLock, type DataDirPorts } from '@coterie/mvcc/parts';
import { messageOf } from '../discovery/source-poller.js';
import type { DiscoverySource, Listing } from '../discovery/source.js';
import type { WorkerHost } from './protocol.js';

/**
 * The parts of a peer with `thread` that stay in the application's thread.
 *
 * The directory's lock is among them. Other peers, stores and offline tools of this thread then see the directory as
 * open or closing, and the lock outlives a worker that dies.
 */
export class ApplicationHost implements WorkerHost {
  readonly #ports: DataDirPorts | undefined;
  readonly #source: DiscoverySource | undefined;
  #locking: Promise<DataDirLock | undefined> | undefined;
  #lock: DataDirLock | undefined;
  #unregistered: Promise<void> | undefined;

  /** @param held replaces the directory's lock, if the caller has taken that already */
  constructor(dataDir: string, source: DiscoverySource | undefined, held?: DataDirPorts['lock']) {
    this.#ports = dataDir === inMemory ? undefined : { ...diskPorts(dataDir, undefined), ...(held && { lock: held }) };
    this.#source = source;
  }

  /** The absolute path of the data directory, or `':memory:'`. */
  get dataDir(): string {
    return this.#ports?.dir ?? inMemory;
  }

  /**
   * Waits for a previous owner in this thread to close.
   *
   * @throws CoterieError ERR_DATA_DIR_IN_USE, ERR_STORAGE
   */
  async checkUnlocked(): Promise<void> {
    if (this.#ports === undefined) return;
    const { dir, files, lock } = this.#ports;
    await lock?.untilLeft?.(dir);
    try {
      if (files.exists(dir)) lock?.check(dir);
    } catch (error) {
      throw directoryError(dir, error);
    }
  }

  async lock(): Promise<boolean> {
    const { dir, lock } = this.#ports!;
    try {
      this.#lock = await (this.#locking = lock?.take(dir));
    } catch (error) {
      throw directoryError(dir, error);
    }
    return this.#lock?.afterCrash === true;
  }

  async keepCrashMark(on: boolean): Promise<null> {
    this.#lock?.keepCrashMark(on);
    return null;
  }

  /** Makes the next owner in this thread wait for the release. */
  leaving(): void {
    this.#lock?.leaving?.();
  }

  /** Call this only after the worker has exited. Never rejects. */
  async release(): Promise<void> {
    await (await this.#locking?.catch(() => undefined))?.release();
  }

  list(self: Parameters<WorkerHost['list']>[0], { signal }: CallControl): Promise<Listing> {
    return withMessage(this.#source!.list(self, signal!));
  }

  record(uid: number, { signal }: CallControl): Promise<number> {
    return withMessage(this.#source!.record?.(uid, signal!) ?? Promise.resolve(uid));
  }

  /** Idempotent. */
  async unregister(_: null, { signal }: CallControl): Promise<null> {
    await (this.#unregistered ??= this.#source?.close?.(signal!));
    return null;
  }
}

/** The status shows the message of a source's error. A port would present any other error as an internal fault. */
async function withMessage<T>(call: Promise<T>): Promise<T> {
  try {
    return await call;
  } catch (cause) {
    throw cause instanceof CoterieError ? cause : new CoterieError('ERR_STORAGE', { message: messageOf(cause) });
  }
}
