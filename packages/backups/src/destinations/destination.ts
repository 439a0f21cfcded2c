import type { Readable } from 'node:stream';

/** A flat folder of files, in storage that the application provides. Each call should stop when `signal` aborts. */
export interface BackupDestination {
  /** Stores `bytes` bytes durably. The name must appear only once `data` has ended without an error. */
  put(name: string, data: Readable, opts: { readonly signal: AbortSignal; readonly bytes: number }): Promise<unknown>;
  /** Reads a file, for example as a stream. */
  get(name: string, opts: { readonly signal: AbortSignal }): Promise<AsyncIterable<Uint8Array>>;
  /** Returns all names, as they were passed to `put`, and none if the folder is missing. Other files are ignored. */
  list(opts: { readonly signal: AbortSignal }): Promise<Iterable<string>>;
  /** Deletes a file. */
  delete(name: string, opts: { readonly signal: AbortSignal }): Promise<unknown>;
}

/** A checked option `to`. */
export interface Destination {
  readonly files: BackupDestination;
  /** Precedes a name in an address. */
  readonly prefix: string;
  /** Set if `put` is not known to store every byte or fail. */
  readonly needsReadBack?: true;
  /** Set for a directory. It rejects if that is missing or empty, as the path of an unmounted share is. */
  readonly checkMounted?: (signal: AbortSignal) => Promise<void>;
  /** Deletes the unfinished uploads of the selected names. */
  readonly clearUploads?: (select: (name: string) => boolean, signal: AbortSignal) => Promise<void>;
}
