import { readBackup } from '@coterie/mvcc/parts';
import type { BackupHeader } from '@coterie/mvcc';
import type { Peer } from '@coterie/peer';
import type { BackupStatus } from '@coterie/peer/parts';
import { addAbortSignal, PassThrough, Readable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { expired, isAbandoned, listBackups, nameOf, parseName, type StoredBackup } from './catalog.js';
import { noneIfMissing } from './destinations/directory.js';
import type { DiskQueue } from './disk-queue.js';
import type { BackupPlan } from './options.js';
import { TemporaryFile } from './temporary-file.js';
import type { Step } from './watchdog.js';

/** What one run works with. */
export interface Run extends BackupPlan {
  readonly peer: Pick<Peer, 'backup'>;
  readonly temporaryDisk: DiskQueue;
  /** The status when the run began. */
  readonly status: BackupStatus;
  /** Whether this member's last successful run wrote to the same directory. */
  readonly isKnownFolder: boolean;
  /** Changes these fields of the stored status. */
  readonly record: (fields: BackupStatus) => Promise<unknown>;
  /** Runs a step under the watchdog and the run's signal. */
  readonly step: <T>(what: string, step: (step: Step) => Promise<T>) => Promise<T>;
  /** Reports a failure that does not affect the new backup. */
  readonly cleanupFailed: (error: unknown) => void;
  /** Warns of a likely mistake in the setup. */
  readonly advise: (message: string, remedy: string) => void;
}

/** Resolves when a verified backup is stored. */
export async function takeBackup(run: Run): Promise<StoredBackup> {
  const { step, destination } = run;
  // While the destination is down, a retry ends here, before it has read all data.
  const listed = await step('listing the backups', ({ signal }) =>
    listBackups(destination, signal).catch(noneIfMissing),
  );
  if (listed.length === 0) await checkMounted(run);
  if (listed.length === 0 && run.status.lastMs !== undefined) {
    const message = `the earlier backups are missing from ${destination.prefix || 'the destination'}`;
    run.advise(message, 'Unless you have changed or emptied it, check that it is mounted and shared by all hosts');
  }
  using file = new TemporaryFile(run.temporaryDisk);
  const nameIn = await step('writing the backup to TMPDIR', (control) => write(run, file, control));
  const name = await claimName(run, nameIn, listed);
  const backup = { ...parseName(name)!, address: destination.prefix + name };
  // Again, because reading the data can take minutes.
  await checkMounted(run);
  // First, because they may have filled the destination.
  await step('deleting unfinished uploads', async ({ signal }) =>
    destination.clearUploads?.((other) => isAbandoned(other, backup), signal),
  ).catch(run.cleanupFailed);
  await upload(run, file, backup);
  return backup;
}

/** The upload would create the folder on the local disk, and the backup would count as a success. */
async function checkMounted({ isKnownFolder, step, destination }: Run): Promise<void> {
  if (isKnownFolder) await step('checking the folder', async ({ signal }) => destination.checkMounted?.(signal));
}

type NameIn = (branch: number | undefined) => string;

/**
 * The store records each backup before its upload. A later one of the same history at the destination therefore shows
 * that the store was rolled back, whatever the clocks say. It then continues as a branch, which is another history.
 */
async function claimName({ status, record }: Run, nameIn: NameIn, listed: readonly StoredBackup[]): Promise<string> {
  const { history, revision, wallMs } = parseName(nameIn(status.branch))!;
  const isRolledBack = listed.some((each) => each.history === history && each.revision > (status.revision ?? 0));
  const branch = isRolledBack ? wallMs : status.branch;
  await record({ revision, branch });
  return nameIn(branch);
}

/** @returns the backup's name in a branch. The rest of it comes from the verified bytes alone */
async function write({ peer, encrypt }: Run, file: TemporaryFile, { signal, progress }: Step): Promise<NameIn> {
  // In object mode, waiting chunks are not copied into one.
  const source = endingWith(signal, new PassThrough({ objectMode: true, highWaterMark: 1 }));
  const unverified: Uint8Array[] = [];
  let header: BackupHeader | undefined;
  let keys = 0;
  async function* recorded(): AsyncGenerator<Uint8Array> {
    for await (const chunk of source as AsyncIterable<Uint8Array>) {
      unverified.push(chunk);
      yield chunk;
    }
  }
  async function* verified(): AsyncGenerator<Uint8Array> {
    for await (const part of readBackup(recorded())) {
      if (part.kind === 'state') header = part.header;
      else if (part.kind === 'end') keys = part.keys;
      yield* unverified.splice(0);
    }
  }
  const chunks = encrypt?.(verified()) ?? verified();
  await Promise.all([peer.backup(source, { signal }), file.write(chunks, progress, signal)]);
  return (branch) => nameOf(header!, keys, encrypt !== undefined, branch);
}

async function upload({ step, destination }: Run, file: TemporaryFile, { name, address }: StoredBackup): Promise<void> {
  const { files, needsReadBack } = destination;
  try {
    await step(`storing ${address}`, ({ signal, progress }) => {
      const data = Readable.from(file.checked(file.read(signal), progress), { objectMode: false });
      return files.put(name, endingWith(signal, data), { signal, bytes: file.bytes });
    });
    if (!needsReadBack) return;
    await step(`reading back ${address}`, async ({ signal, progress }) => {
      const copy = file.checked(await files.get(name, { signal }), progress);
      await finished(endingWith(signal, Readable.from(copy)).resume());
    });
  } catch (error) {
    // A file in doubt would count as the newest backup, and each retry would add one. Usually there is none.
    await step(`deleting ${address}`, ({ signal }) => files.delete(name, { signal })).catch(() => undefined);
    throw error;
  }
}

/** The stream may have no reader when it fails, which must not crash the process. */
const endingWith = <S extends Readable>(signal: AbortSignal, stream: S): S =>
  addAbortSignal(signal, stream).on('error', () => undefined);

/** Deletes the backups that `newest` has made unnecessary. */
export async function prune({ step, destination, keep }: Run, newest: StoredBackup): Promise<void> {
  const listed = await step('listing the backups', async ({ signal }) => {
    const found = await listBackups(destination, signal);
    if (!found.some(({ name }) => name === newest.name)) throw new Error(`${newest.name} is missing`);
    return found;
  });
  const errors: unknown[] = [];
  await step('deleting old backups', async ({ signal, progress }) => {
    for (const { name } of expired(listed, newest, keep)) {
      signal.throwIfAborted();
      // One protected file must not keep all the others.
      await Promise.resolve(destination.files.delete(name, { signal })).catch((error: unknown) => errors.push(error));
      progress();
    }
    if (errors.length > 0) throw errors[0];
  });
}
