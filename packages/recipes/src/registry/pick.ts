import type { Instance } from './instance.js';

/** A picked instance. Call `done()` when the request ends, or dispose of the pick to end it without an outcome. */
export interface Pick<M> extends Disposable {
  readonly instance: Instance<M>;
  /**
   * Whether panic mode is active: so few instances look healthy that the health reports are probably wrong, and this
   * one was picked regardless of its health.
   */
  readonly panic: boolean;
  /**
   * Reports the outcome; only the first report counts. An instance that fails repeatedly is ejected for a while.
   * `latencyMs` defaults to the time since the pick.
   */
  done(outcome: { ok: boolean; latencyMs?: number | undefined }): void;
}
