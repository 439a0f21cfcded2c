import type { KvEngine } from '@coterie/kv';
import type { ProcessTime } from '@coterie/raft/testing';

/** A process in which clients act: that of a member, or one without a replica. */
export interface ClientHost {
  readonly name: string;
  readonly engine: KvEngine;
  readonly process: ProcessTime;
  readonly dead: boolean;
  /**
   * What the replica in this process has applied; Infinity where that cannot be said. Undefined: there is none, and
   * whoever answers may be any member.
   */
  readonly applied: { readonly index: number; readonly revision: number } | undefined;
}
