import type { CoterieError } from '@coterie/errors';
import type { CoreStatus, NodeId, Random } from '@coterie/raft';
import type { Identity } from '../data-dir/identity.js';
import type { ControlMessage } from '../network/control-message.js';
import type { LinkDirectory } from '../network/link-directory.js';
import type { ProblemReport } from '../network/peer-problems.js';

/** What the protocols of a running member share. */
export interface MemberContext {
  readonly directory: LinkDirectory;
  readonly identity: Identity;
  readonly random: Random;
  readonly electionTimeoutMs: number;
  readonly heartbeatMs: number;
  /**
   * The highest level that this member accepts: its build's, or `featureLevelMax`. No leader raises the cluster above
   * it, but the cluster may be higher already.
   */
  readonly supportedLevel: number;
  /** The lowest level at which calls are served, and at which the configuration changes. */
  readonly servedLevel: number;
  now(): number;
  status(): CoreStatus;
  /** The active level, as applied on this member. */
  featureLevel(): number;
  send(link: NodeId, message: ControlMessage): void;
  /** Reports a problem that needs an operator. Called repeatedly while the problem lasts. */
  problem(error: CoterieError, report: ProblemReport): void;
  /** Stops the peer, because the cluster has continued without entries that are committed here. */
  diverged(error: CoterieError): void;
}
