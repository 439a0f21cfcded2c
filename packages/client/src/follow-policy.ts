import { isLoopback, parsePeerAddress } from '@coterie/transport-ws/parts';

/**
 * Decides which advertised addresses a client may dial. Its credentials and data never travel less safely than on the
 * addresses that it was given.
 */
export class FollowPolicy {
  readonly #allowsPlain: boolean;
  readonly #insecure: boolean;
  /** Over the application's streams, `localhost` is a name like any other. */
  readonly #overTcp: boolean;
  /** Seen from another machine, a member's loopback address is some other process. */
  #allowsLoopback = false;

  /** @param insecure the client's `cluster.insecure` */
  constructor(given: readonly string[], insecure: boolean, streams?: object) {
    this.#overTcp = streams === undefined;
    this.#allowsPlain = given.some((url) => new URL(url).protocol === 'ws:');
    this.#insecure = insecure;
  }

  /** The client has reached a member over loopback. */
  connectedLocally(): void {
    this.#allowsLoopback = true;
  }

  allows(advertised: string): boolean {
    let url: URL;
    try {
      url = parsePeerAddress(advertised, true);
    } catch {
      return false;
    }
    const local = this.#overTcp && isLoopback(url.hostname);
    if (local && !this.#allowsLoopback) return false;
    return url.protocol === 'wss:' || (this.#allowsPlain && (local || this.#insecure));
  }
}
