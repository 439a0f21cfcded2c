import { CoterieError, invalid } from '@coterie/errors';
import { retryWhileBusy, syncFile, systemRandom } from '@coterie/system';
import { fstatSync, rmSync, type Stats } from 'node:fs';
import { lstat, open, realpath, rename, stat, type FileHandle } from 'node:fs/promises';
import { dirname, sep } from 'node:path';

/** Where a backup is written. Disposal discards what was not committed. */
export interface BackupTarget extends AsyncDisposable {
  /** Whether the backup goes to standard output, so that nothing else may be printed there. */
  readonly isStandardOutput: boolean;
  /** @throws CoterieError ERR_STORAGE */
  write(bytes: Uint8Array): Promise<void>;
  /** Makes the backup durable and gives it its final name. @throws CoterieError ERR_STORAGE */
  commit(): Promise<void>;
}

/** A backup contains all data, so only its owner can read a new one. */
const newFileMode = 0o600;

/** @throws CoterieError ERR_INVALID_ARGUMENT if the file cannot be created */
export async function openTarget(path: string): Promise<BackupTarget> {
  if (path === '-' || path === '/dev/stdout') return standardOutput();
  const existing = await stat(path).catch(() => undefined);
  if (path === '' || path.endsWith('/') || path.endsWith(sep) || existing?.isDirectory() === true)
    throw invalid('FILE', `must name a file, not the directory '${path}'`);
  if (existing === undefined && (await lstat(path).catch(() => undefined))?.isSymbolicLink() === true)
    throw invalid('FILE', `${path} is a link to a file that does not exist: pass the path of that file`);
  if (existing !== undefined && isOutputPipe(existing)) return standardOutput();
  try {
    // A rename would replace a pipe or a device instead of writing to it.
    if (existing !== undefined && !existing.isFile()) return device(path, await open(path, 'w'));
    return await atomicFile(existing === undefined ? path : await realpath(path), existing?.mode ?? newFileMode);
  } catch (error) {
    const cause = (error as NodeJS.ErrnoException).code === 'ENOENT' ? 'its directory does not exist' : undefined;
    throw invalid('FILE', `${path} cannot be created: ${cause ?? (error as Error).message}`, error);
  }
}

/** Whether a path such as `/dev/fd/1` is the pipe of standard output, where the summary would damage the backup. */
function isOutputPipe(file: Stats): boolean {
  if (!file.isFIFO() && !file.isSocket()) return false;
  const output = fstatSync(process.stdout.fd);
  return file.dev === output.dev && file.ino === output.ino;
}

/** Writes beside the file, so that an older backup stays intact until one rename replaces it. */
async function atomicFile(path: string, mode: number): Promise<BackupTarget> {
  const partial = `${path}.${systemRandom.nextInt(2 ** 30).toString(36)}.partial`;
  const handle = await open(partial, 'wx', mode & 0o777);
  return {
    isStandardOutput: false,
    write: (bytes) => storing(path, handle.writeFile(bytes)),
    commit: async () => {
      await storing(path, syncFile(handle));
      await storing(
        path,
        retryWhileBusy(() => rename(partial, path)),
      );
      // Windows and some network file systems cannot sync a directory. There, this makes the name durable.
      await storing(path, syncFile(handle));
      await storing(path, handle.close());
      const directory = await open(dirname(path), 'r').catch(() => undefined);
      await syncFile(directory).catch(() => undefined);
      await directory?.close();
    },
    [Symbol.asyncDispose]: async () => {
      await handle.close().catch(() => undefined);
      rmSync(partial, { force: true });
    },
  };
}

function device(path: string, handle: FileHandle): BackupTarget {
  return {
    isStandardOutput: false,
    write: (bytes) => storing(path, handle.writeFile(bytes)),
    commit: () => storing(path, handle.close()),
    [Symbol.asyncDispose]: () => handle.close(),
  };
}

function standardOutput(): BackupTarget {
  if (process.stdout.isTTY) throw invalid('FILE', 'is the terminal: redirect standard output, or pass a file name');
  const written = (bytes: Uint8Array): Promise<void> =>
    new Promise((resolve, reject) => void process.stdout.write(bytes, (error) => (error ? reject(error) : resolve())));
  return {
    isStandardOutput: true,
    write: (bytes) => storing('standard output', written(bytes)),
    commit: async () => undefined,
    [Symbol.asyncDispose]: async () => undefined,
  };
}

async function storing(path: string, step: Promise<void>): Promise<void> {
  try {
    await step;
  } catch (cause) {
    throw new CoterieError('ERR_STORAGE', { message: `${path} cannot be written: ${(cause as Error).message}`, cause });
  }
}
