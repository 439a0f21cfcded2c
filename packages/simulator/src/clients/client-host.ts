import type { KvEngine } from '@coterie/kv';
import type { ProcessTime } from '@coterie/raft/testing';

/** A process that runs clients: a member, or a remote client without a replica. */
export interface ClientHost {
  readonly name: string;
  readonly engine: KvEngine;
  readonly process: ProcessTime;
  readonly dead: boolean;
  /** Whether the process's member or client has stopped for good: it has failed, was removed or is closed. */
  readonly stopped?: boolean;
  /**
   * The position that the process's replica has applied, or Infinity if unknown. Undefined for a remote client, which
   * any member may answer.
   */
  readonly applied: { readonly index: number; readonly revision: number } | undefined;
}
