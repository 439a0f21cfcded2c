import type { Logger } from '@coterie/kv';
import type { Peer } from '@coterie/peer';
import type { GatewayEngine, GatewayHost } from '@coterie/peer/gateway';
import { clearTimeout, setTimeout } from '@coterie/system';
import type { Authenticator } from '../access/authenticator.js';
import { Budget } from '../budget/budget.js';
import type { User } from '../call.js';
import type { Settings } from '../options.js';
import type { Route } from '../services/routes.js';
import type { SizeLimit } from '../wire/codec.js';
import { etcdError, gatewayError, statusOf, StatusError } from '../wire/status.js';
import { Exchange, type Channel, type ExchangeHost } from './exchange.js';

/** Calls that start without credentials. As in etcd, a watch stream reports their absence when it creates a watch. */
const publicCalls = /^(?:grpc\.health\.|etcdserverpb\.(?:Auth|Watch)\/)/;
/** Enough for a login, and for a watch of the longest keys. */
const anonymousLimit: SizeLimit = { bytes: 16 << 10, name: 'anonymousRequestBytes' };
/** Streams that require a leader survive an ordinary election. */
const leaderlessMs = 3_000;

/** Runs calls for both transports: checks their headers, translates their errors and ends their streams. */
export class Dispatcher implements ExchangeHost {
  readonly budget: Budget;
  readonly streams = new Set<Exchange>();
  readonly peer: Peer;
  readonly engine: GatewayEngine;
  readonly #authenticator: Authenticator;
  readonly #origins: ReadonlySet<string>;
  readonly #limit: SizeLimit;
  readonly #logger: Logger;
  readonly #closing = new AbortController();

  constructor(peer: Peer, authenticator: Authenticator, { origins, limits }: Settings, host: GatewayHost) {
    this.budget = new Budget(limits.memoryBytes, host.requestTimeoutMs);
    this.peer = peer;
    this.engine = host.engine;
    this.#authenticator = authenticator;
    this.#origins = origins;
    this.#limit = { bytes: limits.requestBytes, name: 'requestBytes' };
    this.#logger = host.logger;
    this.#followLeader().catch(() => undefined);
  }

  /** @throws StatusError for a browser page that is not listed */
  checkOrigin(origin: string | undefined): void {
    if (origin !== undefined && !this.#origins.has(origin))
      throw gatewayError(
        'PermissionDenied',
        "requests from browser pages are refused: add the page's origin to origins",
      );
  }

  /** Checks the headers of a call before any of its body is read, and runs it. */
  serve(route: Route, channel: Channel): void {
    try {
      if (this.#closing.signal.aborted) throw etcdError('stopped');
      this.checkOrigin(channel.origin);
      if (channel.requiresLeader && this.peer.status().leader === undefined) throw etcdError('noLeader');
      const caller = this.#identify(route, channel);
      const anonymous = caller instanceof StatusError && anonymousLimit.bytes < this.#limit.bytes;
      void new Exchange(this, route, channel, caller, anonymous ? anonymousLimit : this.#limit).run();
    } catch (error) {
      channel.end(this.statusOf(error));
    }
  }

  statusOf(error: unknown): StatusError {
    const status = statusOf(error);
    // The client receives only etcd's text, so the log has the cause.
    if (status !== error) this.#logger.debug({ error: String(error), status: status.status }, 'an etcd call failed');
    return status;
  }

  /** Refuses new calls, and ends streams and waits with an error after which clients use another member. */
  close(): void {
    this.#closing.abort();
    for (const stream of this.streams) stream.end(etcdError('stopped'));
  }

  #identify({ name }: Route, { token, connection }: Channel): User | StatusError {
    try {
      return (connection.account = this.#authenticator.identify(token, connection.certificate));
    } catch (error) {
      if (error instanceof StatusError && publicCalls.test(name)) return error;
      throw error;
    }
  }

  async #followLeader(): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    const endStreams = (): void => {
      for (const stream of this.streams) if (stream.channel.requiresLeader) stream.end(etcdError('noLeader'));
    };
    try {
      for await (const { leader } of this.peer.statusChanges({ signal: this.#closing.signal })) {
        if (leader !== undefined) clearTimeout(timer);
        timer = leader === undefined ? (timer ?? setTimeout(endStreams, leaderlessMs)) : undefined;
      }
    } finally {
      clearTimeout(timer);
    }
  }
}
