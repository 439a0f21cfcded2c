import type { EngineStream, KvEngine } from './engine.js';

/**
 * How a port treats an engine's method. A write whose answer is lost has an unknown outcome, but a read can be retried.
 * A notice has no answer: its result is reported by other means.
 */
export type MethodKind = 'read' | 'write' | 'stream' | 'notice';

type KindOf<M> = M extends (...args: never[]) => EngineStream<unknown>
  ? 'stream'
  : M extends (...args: never[]) => Promise<unknown>
    ? 'read' | 'write'
    : 'notice';

/**
 * The methods of an engine that a port serves, each with its kind. The type requires all of them.
 *
 * A call is `(request, control) => Promise`, a stream `(request) => EngineStream`, a notice `(request) => void`;
 * requests, results and items are structured-cloneable.
 */
export type Surface<E> = { readonly [M in keyof E]: KindOf<E[M]> };

/** The methods of a {@link KvEngine}. An engine with more methods spreads this into its own surface. */
export const kvSurface: Surface<Required<KvEngine>> = {
  write: 'write',
  get: 'read',
  range: 'read',
  versions: 'read',
  iterate: 'stream',
  watch: 'stream',
  lease: 'read',
  leases: 'stream',
  channelFeed: 'stream',
  channelSend: 'write',
  subscribers: 'read',
};

/** A `MessagePort` of `node:worker_threads`, as far as it is needed. */
export interface EnginePort {
  /** Takes the bytes of a view as they are. A `MessagePort` copies the whole buffer behind it. */
  readonly packs?: boolean;
  postMessage(message: unknown): void;
  /** Calls `post`, now or later, when the port has room for a message that may be large and may be overtaken. */
  pace?(post: () => void): void;
  /** Returns a promise while so much is unsent that no further response should be prepared. */
  room?(): Promise<void> | undefined;
  on(event: 'message' | 'messageerror', listener: (message: unknown) => void): unknown;
  on(event: 'close', listener: () => void): unknown;
  close(): void;
  ref(): void;
  unref(): void;
}

/** The limits of one port. A call beyond them is not sent, and rejects with `ERR_OVERLOADED`. */
export interface PortLimits {
  /** Calls without an answer. */
  readonly portCalls: number;
  /** Open streams. */
  readonly portStreams: number;
}

/** The default limits. They exceed the pending calls of one session and the watches of one store. */
export const defaultPortLimits: PortLimits = { portCalls: 16_384, portStreams: 131_072 };
