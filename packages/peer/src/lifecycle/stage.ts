import type { CoterieError } from '@coterie/errors';
import type { Joining } from './joining.js';
import type { Rebuilding } from './rebuilding.js';
import type { Replica } from '../replica/replica.js';
import type { Running } from './running.js';

/** A stage that hears nobody, and that holds nothing which has to end. */
interface Inactive {
  readonly onControl?: undefined;
  readonly onSnapshot?: undefined;
  readonly leave?: undefined;
}

/** Its directory and its address are being looked at. */
export interface Starting extends Inactive {
  readonly name: 'starting';
  readonly replica: undefined;
  readonly refusal: undefined;
}

/** Its disk lacks what it promised: the member that it was is being closed, to enrol as a new one. */
export interface Resetting extends Inactive {
  readonly name: 'resetting';
  readonly replica: undefined;
  readonly refusal: CoterieError;
}

/** It takes part no more. The data directory stays this process's until the close has ended. */
export interface Stopped extends Inactive {
  readonly name: 'stopped';
  /** Undefined while an orderly close is under way. */
  readonly state: 'closed' | 'removed' | 'failed' | undefined;
  /** What it served last, for its status. */
  readonly replica: Replica | undefined;
  readonly refusal: CoterieError;
}

/**
 * What a peer is doing, with what is there for that alone:
 *
 * ```text
 * from         to
 * starting     running
 *              enrolling      this directory is no member yet
 *              rebuilding     its state was noted as damaged
 * enrolling    running
 * running      rebuilding     its state is damaged, or unlike a majority's
 *              renouncing     its disk lacks what it promised
 * rebuilding   running
 *              renouncing     this disk is of an id that its name had before
 * renouncing   enrolling
 * any          stopped
 * ```
 *
 * Calls are refused with `refusing` where there is one. Where there is none and no `replica` either, they wait.
 */
export type Stage = Starting | Joining | Running | Rebuilding | Resetting | Stopped;
