/** Options of every asynchronous call. `undefined` selects the default. */
export interface CallOptions {
  /**
   * Cancels the wait. The call rejects with `ERR_ABORTED` (named `AbortError`), whose `cause` is the signal's reason.
   */
  signal?: AbortSignal | undefined;
  /**
   * Timeout in ms. Default: the store's `requestTimeoutMs`. `Infinity` disables it. `0` rejects with `ERR_TIMEOUT`
   * before anything is sent.
   */
  timeoutMs?: number | undefined;
}

/** Options of a call that runs until it is stopped, such as a watch. */
export interface EndlessOptions {
  /** Ends the call normally, without an error. */
  signal?: AbortSignal | undefined;
}

/** A long-lived resource. Close it with `close()` or `await using`. */
export interface Closable extends AsyncDisposable {
  /** Closes the resource. Idempotent: later calls wait for the first one to finish. */
  close(): Promise<void>;
}
