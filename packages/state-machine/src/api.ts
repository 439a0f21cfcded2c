import type { AttachToServer, CertificateFiles, ListenOnPort, ListenOnStreams, Logger } from '@coterie/transport-ws';
import type { SecureContextOptions } from 'node:tls';

/** The limits of one member. */
export interface StateMachineLimits {
  /** Log entries between two snapshots. Default 10,000. */
  snapshotEntries: number;
  /** The largest snapshot, in bytes. A member stops with `ERR_TOO_LARGE` beyond it. Default 256 MiB. */
  snapshotBytes: number;
  /** Makes commands wait for the slowest healthy member, which may lag by so many bytes. By default, they do not. */
  lagBytes?: number;
  /**
   * The most commands in one log entry, while this member leads. They are applied without yielding to the event loop,
   * so together they should take well under half of `electionTimeoutMs`. Default 128.
   */
  entryCommands?: number;
}

/** Options of {@link openStateMachine}. The three functions are synchronous. */
export interface StateMachineOptions<Result> {
  /** This member's name in `cluster.peers`. */
  name: string;
  /** A directory for this member alone. It is created if it is missing. */
  dataDir: string;
  /** As for `openPeer`. `peers` has the addresses of all 1 to 9 members, whose names never change. */
  cluster: {
    id: string;
    peers: Readonly<Record<string, string>>;
    secret?: string | readonly string[] | undefined;
    insecure?: boolean | undefined;
  };
  /** As for `openPeer`: a port, on loopback by default, a path of the application's server, or its streams. */
  listen: (Omit<ListenOnPort, 'tls'> | AttachToServer | ListenOnStreams) & {
    tls?: (SecureContextOptions & CertificateFiles) | 'secret' | undefined;
  };
  /** Changes the state, on every member. It must be deterministic, also in what it throws. It may keep `command`. */
  apply: (command: Buffer) => Result;
  /** Serializes the whole state. Throwing stops the member. */
  snapshot: () => Uint8Array | string;
  /** Replaces the whole state with what `snapshot` returned on any member. Throwing stops the member. */
  restore: (snapshot: Buffer) => void;
  /** Lets an empty directory replace the lost member of this name. It never bootstraps a cluster. Default false. */
  replace?: boolean | undefined;
  /** A follower campaigns after one to two of these without a message from its leader. Default 1,000 ms. */
  electionTimeoutMs?: number | undefined;
  /** How long a call waits. Default 10,000 ms. */
  requestTimeoutMs?: number | undefined;
  limits?: Partial<StateMachineLimits> | undefined;
  /** Default: a process warning if the member stops itself, or `apply` throws or is too slow. `false` is silent. */
  logger?: Logger | false | undefined;
}

/** A member's view of itself and its cluster. */
export interface StateMachineStatus {
  /** `starting` lasts until this member is a voter. A `ready` one has caught up with the current leader. */
  readonly state: 'starting' | 'no-quorum' | 'ready' | 'failed' | 'closed';
  /** The leader's name, if it is known. */
  readonly leader: string | undefined;
  /** The last log entry that this member has applied. */
  readonly appliedIndex: number;
  /** One line for each peer that could not be reached or is configured differently. */
  readonly problems: readonly string[];
  /** Why the member has failed. */
  readonly error: Error | undefined;
}

/** One member of a replicated state machine. Once it has stopped, calls reject with the cause, or `ERR_CLOSED`. */
export interface ReplicatedStateMachine<Result> {
  /**
   * Replicates a command of at most 1 MiB, and resolves with the result of this member's `apply`. The command is copied
   * at once, and applied at most once. An error's `outcome` says whether it was.
   *
   * @throws CoterieError ERR_NO_LEADER, ERR_TIMEOUT, ERR_OVERLOADED, ERR_TOO_LARGE; ERR_INVALID_ARGUMENT, also if
   *   `apply` throws
   */
  propose(command: Uint8Array | string): Promise<Result>;
  /**
   * Resolves once the local state has every command that any member applied before the call. Read the state then.
   *
   * @throws CoterieError ERR_NO_LEADER, ERR_TIMEOUT, ERR_OVERLOADED
   */
  read(): Promise<void>;
  status(): StateMachineStatus;
  /** Rejects pending calls, and releases the port and the directory. Idempotent. */
  close(): Promise<void>;
}
