import {
  type CallControl,
  callControl,
  type CallOptions,
  choice,
  type Consistency,
  type EngineStream,
} from '@coterie/kv';
import { withSink, writeAll, type ByteSink } from './byte-streams.js';
import type { BackupChunk } from './write-backup.js';

/** How fresh a backup must be. */
export interface BackupRequest {
  readonly consistency: Consistency;
}

/** Options of `backup`. `timeoutMs` covers the whole backup. By default there is no overall timeout. */
export interface BackupOptions extends CallOptions {
  /**
   * `'linearizable'` (default) includes every write acknowledged before the call. `'serializable'` backs up this peer's
   * local state.
   *
   * A backup that finds keys missing or outdated fails with ERR_CORRUPT. Unless it is `'serializable'`, it also stops
   * the peer or store. A member of a cluster then rebuilds.
   */
  readonly consistency?: Consistency | undefined;
}

/** A summary of a completed backup. */
export interface BackupReport {
  /** The revision that was backed up. */
  readonly revision: number;
  readonly bytes: number;
}

/** Writes an engine's backup to the caller's stream, and ends that stream. */
export function backUp(
  open: (request: BackupRequest) => EngineStream<BackupChunk>,
  to: ByteSink,
  opts: BackupOptions | undefined,
): Promise<BackupReport> {
  return withSink(to, async (writer) => {
    const control: CallControl = callControl(opts, 'backup');
    const stream = open({
      consistency:
        choice(opts?.consistency, ['linearizable', 'serializable', 'lease'], 'consistency') ?? 'linearizable',
    });
    let revision = 0;
    let bytes = 0;
    const next = async (): Promise<Uint8Array | undefined> => {
      const chunks = await stream.next();
      if (chunks === undefined) return undefined;
      revision = chunks[0]!.revision;
      const joined = chunks.length === 1 ? chunks[0]!.bytes : Buffer.concat(chunks.map((chunk) => chunk.bytes));
      bytes += joined.length;
      return joined;
    };
    try {
      await writeAll(writer, next, control);
    } finally {
      stream.close();
    }
    return { revision, bytes };
  });
}
