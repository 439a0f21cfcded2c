import type { CoterieError } from '@coterie/errors';
import type { Enrolling } from './joining.js';
import type { Rebuilding } from './rebuilding.js';
import type { Replica } from '../replica/replica.js';
import type { Running } from './running.js';

/** A stage that hears nobody, and that holds nothing which has to end. */
interface Deaf {
  readonly onControl?: undefined;
  readonly onSnapshot?: undefined;
  readonly leave?: undefined;
}

/** Its directory and its address are being looked at. */
export interface Starting extends Deaf {
  readonly name: 'starting';
  readonly replica: undefined;
  readonly refusing: undefined;
}

/** Its disk lacks what it promised: the member that it was is being closed, to enrol as a new one. */
export interface Renouncing extends Deaf {
  readonly name: 'renouncing';
  readonly replica: undefined;
  readonly refusing: CoterieError;
}

/** It takes part no more. The data directory stays this process's until the close has ended. */
export interface Stopped extends Deaf {
  readonly name: 'stopped';
  /** Undefined while an orderly close is under way. */
  readonly state: 'closed' | 'removed' | 'failed' | undefined;
  /** What it served last, for its status. */
  readonly replica: Replica | undefined;
  readonly refusing: CoterieError;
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
export type Stage = Starting | Enrolling | Running | Rebuilding | Renouncing | Stopped;
