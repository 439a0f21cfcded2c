import type { PeerCertificate } from 'node:tls';
import type { CallControl } from '@coterie/kv';
import type { Peer } from '@coterie/peer';
import type { GatewayEngine, GatewayUser } from '@coterie/peer/gateway';
import type { Allowance, Holder } from './budget/budget.js';
import type { KeyValue } from './wire/messages.js';

export type User = GatewayUser;

/** For reads. The peer's `requestTimeoutMs` applies, and a client enforces its own deadline. */
export const defaultControl: CallControl = {};

/** The member behind a gateway. */
export interface Backend {
  readonly peer: Peer;
  readonly engine: GatewayEngine;
}

/** A client's connection. */
export interface Connection extends Holder {
  /** The client's certificate, if it presented a trusted one. */
  certificate: PeerCertificate | undefined;
  /** Its open watches, on all streams. */
  watches: number;
  /** The account of its latest authenticated call. */
  account: User | undefined;
}

/** What a method knows about a call, over gRPC or JSON. */
export interface Call extends Backend {
  readonly connection: Connection;
  /** Everything that it holds is released when the call ends. */
  readonly memory: Allowance;
  /** @throws StatusError if the caller is not authenticated */
  user(): User;
  /** Like `user`, but not tied to the end of the call, which saves creating a signal. */
  account(): User;
  /** Encodes entries for the `pages` of a range response. */
  encodePage(kvs: readonly KeyValue[]): Uint8Array;
}

/** Large responses that are built only when the connection and the budget can take them. */
export interface Deferred {
  /** An upper bound for their encoded size. */
  readonly bytes: number;
  readonly build: () => Iterable<object>;
}

/** The messages of a streaming call. */
export interface MessageStream<Request> {
  readonly requests: AsyncIterable<Request>;
  /** Aborts when the call has ended, for any reason. */
  readonly signal: AbortSignal;
  /**
   * Queues responses in call order, with nothing between them. Each may be `Deferred`. Resolves once the connection has
   * accepted them.
   */
  send(...responses: readonly object[]): Promise<void>;
}

/** The implementation of a call. A stream ends with the outcome of its promise. */
export type Method =
  | { readonly unary: (request: never, call: Call) => Promise<object> }
  | { readonly stream: (stream: MessageStream<never>, call: Call) => Promise<void> };
