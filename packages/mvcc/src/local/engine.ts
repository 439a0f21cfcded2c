import type { PlainError } from '@coterie/errors';
import type { BackupRequest } from '../backup/back-up.js';
import type { BackupChunk } from '../backup/write-backup.js';
import type { CallControl, EngineStream, KvEngine } from '@coterie/kv';
import type { StoreStatistics } from '@coterie/store';

/** Metrics of a store, for tests, benchmarks and support. */
export interface LocalDiagnostics {
  /** The hash chain over all applied entries. */
  readonly stateHash: { readonly index: number; readonly revision: number; readonly chain: number };
  /** Syncs of the log since the store was opened. */
  readonly walSyncs: number;
  /** Writes whose outcome is not known yet. */
  readonly openWrites: number;
  readonly compactRevision: number;
  /** Set while a full disk prevents a checkpoint or the next log segment. The store keeps retrying. */
  readonly noSpace?: PlainError;
  /** The store's disk activity since it was opened. */
  readonly store: StoreStatistics;
}

/** Why a store stopped serving. */
export interface LocalStop {
  readonly reason: 'closed' | 'failed';
  readonly error?: PlainError;
}

/** The engine interface of a single-process store. It exchanges only plain data, and never synchronously. */
export interface LocalEngine extends KvEngine {
  /** Streams a backup of the state at the time of the first read. */
  backup(request: BackupRequest): EngineStream<BackupChunk>;
  diagnostics(request: null, control: CallControl): Promise<LocalDiagnostics>;
  /** Settles with the reason when the engine has stopped serving. Never rejects. */
  stopped(request: null, control: CallControl): Promise<LocalStop>;
  /** Flushes everything to disk, then stops. Always resolves within closeTimeoutMs. Idempotent. */
  close(request: null, control: CallControl): Promise<null>;
}
