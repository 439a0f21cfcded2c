import type { PeerCertificate } from 'node:tls';
import type { User } from './access/user.js';

/** A client's connection. */
export interface Connection {
  /** The client's certificate, if it presented a trusted one. */
  readonly certificate: PeerCertificate | undefined;
  /** Its open watches, on all streams. */
  watches: number;
}

/** What a method knows about a call, over gRPC or JSON. */
export interface Call {
  readonly connection: Connection;
  /** Authenticates the caller on first use. @throws StatusError */
  user(): User;
}

/** The messages of a streaming call. */
export interface MessageStream<Request> {
  readonly requests: AsyncIterable<Request>;
  /** Aborts when the call has ended, for any reason. */
  readonly signal: AbortSignal;
  /** Queues responses in call order, with nothing between them. Resolves once the connection has accepted them. */
  send(...responses: readonly object[]): Promise<void>;
}

/** The implementation of a call. A stream ends with the outcome of its promise. */
export type Method =
  | { readonly unary: (request: never, call: Call) => Promise<object> }
  | { readonly stream: (stream: MessageStream<never>, call: Call) => Promise<void> };
