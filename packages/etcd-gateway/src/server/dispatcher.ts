import type { Logger } from '@coterie/kv';
import type { Peer } from '@coterie/peer';
import { clearTimeout, setTimeout } from '@coterie/system';
import type { Authenticator } from '../access/authenticator.js';
import type { User } from '../access/user.js';
import type { Call, Connection, Method } from '../call.js';
import { etcdError, gatewayError, statusOf, type StatusError } from '../wire/status.js';
import type { Outbox } from './outbox.js';

/** What a transport has read from the headers of a call. */
export interface CallHead {
  readonly connection: Connection;
  readonly token: string | undefined;
  readonly origin: string | undefined;
  /** The client wants an error instead of waiting while this member has no leader. */
  readonly requiresLeader: boolean;
  /** Registers a function to call when the client cancels or disconnects, or its deadline passes. */
  onGone(listener: () => void): void;
}

/** A transport's side of a streaming call. */
export interface StreamEnds {
  readonly requests: AsyncIterable<unknown>;
  readonly outbox: Outbox;
}

interface OpenStream {
  readonly requiresLeader: boolean;
  readonly end: (error: unknown) => void;
}

/** Streams that require a leader survive an ordinary election. */
const leaderlessMs = 3_000;

/** Runs calls for both transports: checks their headers, translates their errors and ends their streams. */
export class Dispatcher {
  readonly #peer: Peer;
  readonly #authenticator: Authenticator;
  readonly #origins: ReadonlySet<string>;
  readonly #logger: Logger;
  readonly #streams = new Set<OpenStream>();
  readonly #closing = new AbortController();

  constructor(peer: Peer, authenticator: Authenticator, origins: ReadonlySet<string>, logger: Logger) {
    this.#peer = peer;
    this.#authenticator = authenticator;
    this.#origins = origins;
    this.#logger = logger;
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

  /** @throws StatusError */
  async unary(run: Extract<Method, { unary: unknown }>['unary'], request: unknown, head: CallHead): Promise<object> {
    // Transports also report the end of an answered call, and aborting is slow.
    let pending: AbortController | undefined = new AbortController();
    const { signal } = pending;
    head.onGone(() => pending?.abort());
    try {
      return await run(request as never, this.#admit(head, signal));
    } catch (error) {
      throw this.statusOf(error);
    } finally {
      pending = undefined;
    }
  }

  /** Resolves when the call has ended, with its error if it failed. */
  async stream(
    run: Extract<Method, { stream: unknown }>['stream'],
    ends: StreamEnds,
    head: CallHead,
  ): Promise<StatusError | undefined> {
    const ended = new AbortController();
    let open: OpenStream | undefined;
    try {
      await new Promise<void>((resolve, reject) => {
        const call = this.#admit(head, ended.signal);
        open = { requiresLeader: head.requiresLeader, end: reject };
        this.#streams.add(open);
        head.onGone(resolve);
        const requests = ends.requests as AsyncIterable<never>;
        run({ requests, signal: ended.signal, send: (...responses) => ends.outbox.send(responses) }, call).then(
          resolve,
          reject,
        );
      });
      return undefined;
    } catch (error) {
      return this.statusOf(error);
    } finally {
      if (open !== undefined) this.#streams.delete(open);
      ends.outbox.close();
      ended.abort();
    }
  }

  statusOf(error: unknown): StatusError {
    const status = statusOf(error);
    // The client receives only etcd's text, so the log has the cause.
    if (status !== error) this.#logger.debug({ error: String(error), status: status.status }, 'an etcd call failed');
    return status;
  }

  /** Refuses new calls, and ends streams with an error after which clients use another member. */
  close(): void {
    this.#closing.abort();
    for (const { end } of this.#streams) end(etcdError('stopped'));
  }

  #admit({ connection, token, origin, requiresLeader }: CallHead, signal: AbortSignal): Call {
    if (this.#closing.signal.aborted) throw etcdError('stopped');
    this.checkOrigin(origin);
    if (requiresLeader && this.#peer.status().leader === undefined) throw etcdError('noLeader');
    let user: User | undefined;
    const identify = (): User => this.#authenticator.identify(token, connection.certificate).until(signal);
    return { connection, user: () => (user ??= identify()) };
  }

  async #followLeader(): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    const endStreams = (): void => {
      for (const { requiresLeader, end } of this.#streams) if (requiresLeader) end(etcdError('noLeader'));
    };
    try {
      for await (const { leader } of this.#peer.statusChanges({ signal: this.#closing.signal })) {
        if (leader !== undefined) clearTimeout(timer);
        timer = leader === undefined ? (timer ?? setTimeout(endStreams, leaderlessMs)) : undefined;
      }
    } finally {
      clearTimeout(timer);
    }
  }
}
