import { loggerFor, type AnyKv, type Logger } from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import { checkObject } from './arguments.js';
import { startTimer, unref, type RecipeClock } from './system-clock.js';
import { clockOf, placeIn } from './unfenced.js';

/** Options of recipes that work in the background without a session. */
export interface BackgroundOptions {
  /** Receives background errors; `false` silences them. Default: the logger of the `Kv`. */
  logger?: Logger | false | undefined;
  /** Default: the clock of the `Kv`. */
  clock?: RecipeClock | undefined;
}

/** Checked {@link BackgroundOptions}. */
export interface Background {
  readonly logger: Logger | undefined;
  readonly clock: RecipeClock;
}

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function backgroundOf(kv: AnyKv, { logger, clock = clockOf(kv) }: BackgroundOptions): Background {
  checkObject(clock, 'clock', ['now', 'setInterval', 'clearInterval']);
  if (logger !== undefined && logger !== false) checkObject(logger, 'logger', ['warn', 'error']);
  return { logger: loggerOf(kv, logger), clock };
}

/** Where a recipe reports its errors. */
export const loggerOf = (kv: AnyKv, own?: Logger | false): Logger | undefined =>
  own === false ? loggerFor(false) : (own ?? placeIn(kv).logger);

/** Starts an interval for housekeeping. It keeps neither the process nor the caller's async context alive. */
export function startIdleTimer(clock: RecipeClock, fn: () => void, ms: number): unknown {
  return unref(inRootContext(() => startTimer(clock, fn, ms)));
}
