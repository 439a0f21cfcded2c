import type { PeerState } from 'coterie';

/** What a member of the suite `footprint` is told to do. */
export type FootprintOrder =
  /** Tells when `openPeer()` was called there and when `ready()` resolved; waits for that. */
  | { readonly do: 'started' }
  /** Answers when its own replica has answered a linearizable read. */
  | { readonly do: 'read' }
  /** Answers when its replica has applied this index. */
  | { readonly do: 'apply'; readonly index: number }
  | { readonly do: 'place' }
  /** Tells what `status()` said since this was asked last, and when it became so. */
  | { readonly do: 'states' }
  /** Gives up the leadership, if it has it. */
  | { readonly do: 'follow' }
  /** Makes so many small puts: by many clients, or each in a turn of the event loop, and so an entry, of its own. */
  | { readonly do: 'put'; readonly count: number; readonly inTurns: boolean }
  /** Begins to use watches and leases, and goes on with it. */
  | { readonly do: 'use' }
  | { readonly do: 'usage' };

/** Moments, all of the clock of `machineMs()`. */
export interface Started {
  readonly calledMs: number;
  readonly readyMs: number;
}

/** Where a member stands. */
export interface Place {
  readonly commitIndex: number;
  readonly appliedIndex: number;
}

export interface StateChange {
  readonly state: PeerState | 'catching up';
  readonly atMs: number;
}

/** What a process occupies. */
export interface Usage {
  readonly rss: number;
  readonly heapUsed: number;
  readonly external: number;
  readonly descriptors: number;
  readonly threads: number;
}
