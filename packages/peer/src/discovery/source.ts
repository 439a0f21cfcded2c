/** The addresses that a source lists at one moment. They may be incomplete or out of date. */
export interface Listing {
  readonly urls: readonly string[];
  /** The local peer's position among the candidates for founder. Lower comes first; equal ranks go by name. */
  readonly rank: number;
  /** The cluster that the source has recorded, if it stores one. */
  readonly uid?: number;
}

/** Where peers find each other's addresses. The caller bounds each call with `signal`, and retries failures. */
export interface DiscoverySource {
  /** The option that configures this source, such as `cluster.dns`. */
  readonly option: string;
  /** The DNS name or the token, for messages. */
  readonly name: string;
  /** What an operator should check if the local peer is missing from the listing. */
  readonly adviceIfUnlisted: string;
  /** Returns the current addresses. A source that needs registration also registers `self`. */
  list(self: { readonly name: string; readonly url: string }, signal: AbortSignal): Promise<Listing>;
  /** Records the cluster's uid unless one is recorded already. Returns the recorded uid. */
  record?(uid: number, signal: AbortSignal): Promise<number>;
  /** Removes the local peer's registration, and releases the source's resources. */
  close?(signal: AbortSignal): Promise<void>;
}
