import { CoterieError, toPlainError, toPlainErrorWithCause, type PlainError } from '@coterie/errors';
import { throwIfAborted } from '../api/options/call-control.js';
import { systemScheduler } from '../api/runtime/system-time.js';
import type { RawEntry } from '../command/operation.js';
import { hasEntries, inParts, packEntries, type SentEntries } from './answer-parts.js';
import type { CallControl, EngineStream, KvEngine } from './engine.js';
import { forPort, type FromEngine, type ToEngine } from './port-messages.js';
import {
  defaultPortLimits,
  kvSurface,
  type EnginePort,
  type MethodKind,
  type PortLimits,
  type Surface,
} from './surface.js';

/** How an engine is served. */
export interface ServeOptions<E> {
  /** Default: that of a {@link KvEngine}. */
  readonly surface?: Surface<E> | undefined;
  readonly limits?: Partial<PortLimits> | undefined;
  /** Whether errors cross unchanged, with their `cause`. Set it only for a port within this process. Default false. */
  readonly causes?: boolean | undefined;
  /** Called with the message that opens a call or stream. It throws to refuse, or returns what to call at the end. */
  readonly hold?: ((message: unknown) => () => void) | undefined;
}

/** An engine that is being served on a port. */
export interface EngineServer {
  /** Calls that were not answered yet; streams that are open. */
  readonly open: { readonly calls: number; readonly streams: number };
  /** Abandons pending calls and streams, and closes the port. The engine stays open. Idempotent. */
  close(): void;
}

/** `part` sends the first entries of an answer ahead of it, and resolves when the port has room for more. */
type Control = CallControl & { readonly part: (entries: readonly RawEntry[]) => Promise<void> };
type Call = (request: unknown, control: Control) => Promise<unknown>;
type CallMessage = Extract<ToEngine, { kind: 'call' }>;
type Notice = (request: unknown) => void;
type Open = (request: unknown) => EngineStream<unknown>;

/** The longest timeout of a read that is left to end by itself when its port closes, in ms. */
const lingerMsMax = 60_000;
/** Shared, because creating an error for each of thousands of calls would stall the event loop. */
const cancelled = new CoterieError('ERR_ABORTED', { message: 'the call was cancelled' });

interface OpenStream {
  readonly stream: EngineStream<unknown>;
  /** Whether its items wait for room in the port. One change may be due to thousands of watches. */
  readonly paced: boolean;
  readonly release: (() => void) | undefined;
  pulled: boolean;
}

class Server implements EngineServer {
  readonly #engine: Readonly<Record<string, unknown>>;
  readonly #surface: Readonly<Record<string, MethodKind>>;
  readonly #port: EnginePort;
  readonly #limits: PortLimits;
  /** Ids of open calls; a controller for those that may be cancelled. */
  readonly #calls = new Map<number, AbortController | undefined>();
  readonly #streams = new Map<number, OpenStream>();
  readonly #hold: ServeOptions<unknown>['hold'];
  readonly #plain: (error: unknown) => PlainError;
  readonly #inProcess: boolean;
  #closed = false;

  constructor(
    engine: object,
    surface: object,
    port: EnginePort,
    limits: PortLimits,
    options: Omit<ServeOptions<unknown>, 'surface'>,
  ) {
    const { causes = false, hold } = options;
    this.#hold = hold;
    this.#plain = causes ? toPlainErrorWithCause : toPlainError;
    this.#inProcess = causes;
    this.#engine = engine as Readonly<Record<string, unknown>>;
    this.#surface = surface as Readonly<Record<string, MethodKind>>;
    this.#port = port;
    this.#limits = limits;
    port.on('message', (message) => this.#receive(message as ToEngine));
    port.on('messageerror', () => this.close());
    port.on('close', () => this.#release());
  }

  get open(): { readonly calls: number; readonly streams: number } {
    return { calls: this.#calls.size, streams: this.#streams.size };
  }

  #receive(message: ToEngine): void {
    if (this.#closed) return;
    const opens = message.kind === 'call' || message.kind === 'open';
    // The earlier call or stream with this id would escape every limit, and never be closed.
    if (opens && (this.#calls.has(message.id) || this.#streams.has(message.id))) {
      this.close();
      return;
    }
    switch (message.kind) {
      case 'call':
        void this.#call(message);
        break;
      case 'open':
        this.#open(message);
        break;
      case 'notice':
        if (this.#kindOf(message.method) === 'notice') (this.#engine[message.method] as Notice)(message.request);
        break;
      case 'cancel':
        this.#calls.get(message.id)?.abort(cancelled);
        break;
      case 'pull':
        void this.#pull(message.id);
        break;
      case 'close':
        this.#streams.get(message.id)?.stream.close();
        this.#forget(message.id);
        break;
    }
  }

  #kindOf(method: string): MethodKind | undefined {
    // An engine may lack the optional methods of its surface.
    return Object.hasOwn(this.#surface, method) && this.#engine[method] !== undefined
      ? this.#surface[method]
      : undefined;
  }

  async #call(message: CallMessage): Promise<void> {
    const { id, method, request, timeoutMs, cancellable } = message;
    const kind = this.#kindOf(method);
    if (kind !== 'read' && kind !== 'write') {
      this.#fail(id, notServed(method));
      return;
    }
    if (this.#calls.size >= this.#limits.portCalls) {
      this.#fail(id, overloaded('portCalls', this.#limits));
      return;
    }
    // A read that may wait for long must not keep what it holds after the port has closed.
    const lingers = this.#hold !== undefined && kind === 'read' && !(timeoutMs! > 0 && timeoutMs! <= lingerMsMax);
    const controller = cancellable || lingers ? new AbortController() : undefined;
    const part: Control['part'] = (entries) => this.#sendParts(message, inParts(entries), controller?.signal);
    this.#calls.set(id, controller);
    let release: (() => void) | undefined;
    try {
      release = this.#hold?.(message);
      // Called before the first await: the engine sees calls in the order in which they were made.
      const value = await (this.#engine[method] as Call)(request, { timeoutMs, signal: controller?.signal, part });
      const parts = hasEntries(value) ? inParts(value.entries) : [];
      if (parts.length > 1) await this.#sendParts(message, parts.slice(0, -1), controller?.signal);
      const last = parts.length > 0 ? { ...(value as object), entries: asAsked(message, parts.at(-1)!) } : value;
      this.#post({ kind: 'result', id, value: forPort(this.#port, last) });
    } catch (error) {
      const unchanged = kind === 'read' || (this.#inProcess && error instanceof CoterieError);
      this.#fail(id, unchanged ? this.#plain(error) : ofWrite(this.#plain(error)));
    } finally {
      this.#calls.delete(id);
      release?.();
    }
  }

  /** At most one per event-loop iteration, so that the application's own work can run. */
  async #sendParts(call: CallMessage, parts: readonly (readonly RawEntry[])[], signal?: AbortSignal): Promise<void> {
    const { id } = call;
    for (const entries of parts) {
      // A read goes on after its call has timed out, unless this ends it.
      if (this.#closed || !this.#calls.has(id)) throw cancelled;
      this.#post({ kind: 'part', id, entries: forPort(this.#port, asAsked(call, entries)) as SentEntries });
      await (this.#port.room?.() ?? new Promise<void>((resolve) => systemScheduler.defer(resolve)));
      throwIfAborted(signal);
    }
  }

  #open(message: Extract<ToEngine, { kind: 'open' }>): void {
    const { id, method, request } = message;
    if (this.#kindOf(method) !== 'stream') {
      this.#fail(id, notServed(method));
      return;
    }
    if (this.#streams.size >= this.#limits.portStreams) {
      this.#fail(id, overloaded('portStreams', this.#limits));
      return;
    }
    let release: (() => void) | undefined;
    try {
      release = this.#hold?.(message);
      const paced = method === 'watch' && this.#port.pace !== undefined;
      this.#streams.set(id, { stream: (this.#engine[method] as Open)(request), paced, release, pulled: false });
    } catch (error) {
      release?.();
      this.#fail(id, this.#plain(error));
    }
  }

  async #pull(id: number): Promise<void> {
    const open = this.#streams.get(id);
    // Its error or its end has been sent already, or a pull is under way.
    if (open === undefined || open.pulled) return;
    open.pulled = true;
    try {
      // A watch that is behind reads history for each pull. That must not pile up in front of a full port.
      if (open.paced) await new Promise<void>((resolve) => this.#port.pace!(resolve));
      const items = await open.stream.next();
      const post = (): void => {
        open.pulled = false;
        this.#post({ kind: 'items', id, items: forPort(this.#port, items) as typeof items });
      };
      if (items === undefined) this.#forget(id, open);
      if (open.paced && items !== undefined)
        this.#port.pace!(() => {
          if (this.#streams.has(id)) post();
        });
      else post();
    } catch (error) {
      this.#forget(id, open);
      open.stream.close();
      this.#fail(id, this.#plain(error));
    }
  }

  #forget(id: number, open = this.#streams.get(id)): void {
    if (open !== this.#streams.get(id)) return;
    open?.release?.();
    this.#streams.delete(id);
  }

  #fail(id: number, error: PlainError): void {
    // An error's fields may be uncloneable too. The caller must still get an answer.
    try {
      this.#post({ kind: 'error', id, error });
    } catch {
      this.#post({ kind: 'error', id, error: { ...error, fields: {} } });
    }
  }

  #post(message: FromEngine): void {
    if (!this.#closed) this.#port.postMessage(message);
  }

  close(): void {
    this.#release();
    this.#port.close();
  }

  #release(): void {
    if (this.#closed) return;
    this.#closed = true;
    for (const controller of this.#calls.values()) controller?.abort(cancelled);
    for (const [id, { stream }] of this.#streams) {
      stream.close();
      this.#forget(id);
    }
  }
}

/** A single entry is not packed: it may be large, and packing would copy it once more. */
function asAsked({ packed }: CallMessage, entries: readonly RawEntry[]): SentEntries {
  return packed === true && entries.length > 1 ? packEntries(entries) : entries;
}

/** A fault without an outcome (a broken invariant, an answer that cannot be cloned) says nothing about the write. */
function ofWrite(plain: PlainError): PlainError {
  return plain.outcome === undefined ? { ...plain, outcome: 'unknown', retryable: false } : plain;
}

function notServed(method: string): PlainError {
  return toPlainError(
    new CoterieError('ERR_PROTOCOL', { message: `the engine has no '${method}'`, outcome: 'not-applied' }),
  );
}

function overloaded(name: keyof PortLimits, limits: PortLimits): PlainError {
  const message = `the port has ${limits[name]} open (limit ${name})`;
  return toPlainError(new CoterieError('ERR_OVERLOADED', { message, outcome: 'not-applied' }));
}

/**
 * Serves an engine to the other end of a port.
 *
 * @example
 * ```ts
 * import { MessageChannel } from 'node:worker_threads';
 * import { connectEngine, createKv, serveEngine, type KvEngine } from 'coterie/mvcc';
 *
 * export function throughPort(engine: KvEngine) {
 *   const { port1, port2 } = new MessageChannel();
 *   serveEngine(engine, port1);
 *   return createKv(connectEngine(port2).engine);
 * }
 * ```
 */
export function serveEngine<E extends object = KvEngine>(
  engine: E,
  port: EnginePort,
  options: ServeOptions<E> = {},
): EngineServer {
  const limits = { ...defaultPortLimits, ...options.limits };
  return new Server(engine, options.surface ?? kvSurface, port, limits, options);
}
