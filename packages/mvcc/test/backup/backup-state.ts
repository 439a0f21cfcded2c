import { PassThrough, Readable, type Writable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import type { StoreState, StoreView } from '@coterie/store';
import { readBackup, type BackupPart } from '../../src/backup/read-backup.js';
import { backupStream } from '../../src/backup/write-backup.js';

interface Source {
  backup(to: Writable): Promise<unknown>;
}

/** Takes a backup, and returns its header and replicated state. */
export async function headOf(source: Source): Promise<Extract<BackupPart, { kind: 'state' }>> {
  const file = new PassThrough();
  const [bytes] = await Promise.all([buffer(file), source.backup(file)]);
  for await (const part of readBackup(Readable.from([bytes]))) if (part.kind === 'state') return part;
  throw new Error('the backup has no state');
}

/** The backup of an empty store, with these counters instead of its own. */
export async function* backupWith(empty: Source, counters: Partial<StoreState>): AsyncGenerator<Uint8Array> {
  const { header, state } = await headOf(empty);
  const view = { scan: () => [], close: () => undefined } as unknown as StoreView;
  const rest = { consistency: 'serializable', defer: setImmediate, stop: () => undefined } as const;
  const stream = backupStream({ origin: header, state: { ...state, ...counters }, view, ...rest });
  for (let chunks; (chunks = await stream.next()) !== undefined;) yield* chunks.map(({ bytes }) => bytes);
}
