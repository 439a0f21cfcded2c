import { CoterieError } from '@coterie/errors';
import { crc32c, storageError, writeFileAtomically, type FileSystem } from '@coterie/wal';

/** The layout is that of a peer's `IDENTITY`, so that each kind of member refuses the other's directory. */
export const format = 'state-machine/1';

/** Atomically writes a line of JSON, a line with the checksum, and `state`. @throws CoterieError ERR_STORAGE */
export function writeChecked(files: FileSystem, path: string, head: object, state: Uint8Array = Buffer.of()): void {
  const json = Buffer.from(JSON.stringify({ format, ...head }));
  try {
    writeFileAtomically(files, path, Buffer.concat([json, Buffer.from(checksumLine(json, state)), state]));
  } catch (error) {
    throw storageError(`cannot write ${path}`, error);
  }
}

/** @returns undefined if there is no such file @throws CoterieError ERR_CORRUPT, ERR_DATA_DIR_MISMATCH */
export function readChecked<Head>(files: FileSystem, path: string): { head: Head; state: Uint8Array } | undefined {
  if (!files.exists(path)) return undefined;
  const bytes = Buffer.from(files.readFile(path));
  const end = bytes.indexOf('\n');
  const [json, state] = [bytes.subarray(0, end), bytes.subarray(end + 10)];
  if (bytes.toString('latin1', end, end + 10) !== checksumLine(json, state))
    throw new CoterieError('ERR_CORRUPT', { message: `${path} fails its checksum` });
  const head = JSON.parse(json.toString()) as Head & { format: string };
  if (head.format === format) return { head, state };
  throw new CoterieError('ERR_DATA_DIR_MISMATCH', { message: `${path} has the format ${head.format}, not ${format}` });
}

/** Ten bytes. */
function checksumLine(json: Uint8Array, state: Uint8Array): string {
  return `\n${crc32c(state, crc32c(json)).toString(16).padStart(8, '0')}\n`;
}
