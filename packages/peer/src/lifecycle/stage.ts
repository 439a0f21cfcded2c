import type { CoterieError } from '@coterie/errors';
import type { Joining } from './joining.js';
import type { Rebuilding } from './rebuilding.js';
import type { Replica } from '../replica/replica.js';
import type { Running } from './running.js';

/** A stage that receives no messages and needs no cleanup. */
interface Inactive {
  readonly onControl?: undefined;
  readonly onSnapshot?: undefined;
  readonly leave?: undefined;
}

/** The data directory is being checked and the address bound. */
export interface Starting extends Inactive {
  readonly name: 'starting';
  readonly replica: undefined;
  readonly refusal: undefined;
}

/** The disk was rolled back. The old member is closing, and the peer will then join under a new id. */
export interface Resetting extends Inactive {
  readonly name: 'resetting';
  readonly replica: undefined;
  readonly refusal: CoterieError;
}

/** The peer no longer participates. The data directory stays locked until the close has finished. */
export interface Stopped extends Inactive {
  readonly name: 'stopped';
  /** Undefined while an orderly close is under way. */
  readonly state: 'closed' | 'removed' | 'failed' | undefined;
  /** The last replica, kept for the status. */
  readonly replica: Replica | undefined;
  readonly refusal: CoterieError;
}

/**
 * The stages of a peer, and their transitions:
 *
 * ```text
 * from         to
 * starting     running
 *              joining        the directory is not a member yet
 *              rebuilding     the store has a damage marker
 * joining      running
 * running      rebuilding     the state is damaged, or differs from the majority's
 *              resetting      the disk was rolled back
 * rebuilding   running
 *              resetting      the disk belongs to a previous id of this name
 * resetting    joining
 * any          stopped
 * ```
 *
 * A stage with a `refusal` rejects calls with it. In a stage with neither a `refusal` nor a `replica`, calls wait.
 */
export type Stage = Starting | Joining | Running | Rebuilding | Resetting | Stopped;
