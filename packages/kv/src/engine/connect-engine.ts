import { CoterieError, fromPlainError, toPlainError, type Outcome, type PlainError } from '@coterie/errors';
import type { CallControl, EngineStream, KvEngine } from './engine.js';
import { onceAborted } from '../api/runtime/abort-listeners.js';
import { ofParts, type SentEntries } from './answer-parts.js';
import { forPort, type FromEngine, type ToEngine } from './port-messages.js';
import { PortStream } from './port-stream.js';
import { defaultPortLimits, kvSurface, type EnginePort, type PortLimits, type Surface } from './surface.js';

/** How an engine behind a port is reached. */
export interface ConnectOptions<E> {
  /** Default: that of a {@link KvEngine}. */
  readonly surface?: Surface<E> | undefined;
  readonly limits?: Partial<PortLimits> | undefined;
  /**
   * Explains why the port has closed. Pending and later calls reject with a copy of that error instead of ERR_CLOSED,
   * and later streams fail at their first pull.
   */
  readonly whyClosed?: (() => CoterieError | undefined) | undefined;
  /** The clock for {@link WaitingCall.sinceMs}. Pass it to use `giveUp`. */
  readonly now?: (() => number) | undefined;
}

/** A call without an answer, or a stream that has delivered nothing yet. */
export interface WaitingCall {
  readonly method: string;
  readonly write: boolean;
  readonly signal: AbortSignal | undefined;
  readonly timeoutMs: number | undefined;
  readonly sinceMs: number;
}

/** An engine behind a port. */
export interface EngineConnection<E> {
  readonly engine: E;
  /** Resolves when the port has closed, from either side. */
  readonly closed: Promise<void>;
  /** Rejects pending calls with `ERR_CLOSED` and closes the port. Idempotent. */
  close(): void;
  /** Rejects each waiting call for which `why` returns an error. The engine may still run it. */
  giveUp(why: (call: WaitingCall) => CoterieError | undefined): void;
  /** Whether the port keeps the process alive. At first it does. */
  ref(): void;
  unref(): void;
}

interface PendingCall extends WaitingCall {
  readonly unlisten: (() => void) | undefined;
  /** The parts of a large answer that have arrived so far. */
  readonly parts: SentEntries[];
  resolve(value: unknown): void;
  reject(error: unknown): void;
}

class Connection {
  readonly closed: Promise<void>;
  readonly #port: EnginePort;
  readonly #limits: PortLimits;
  /**
   * A slot is emptied when its call ends. The Map's discarded tables would otherwise keep the call and its answer alive
   * until a full garbage collection.
   */
  readonly #calls = new Map<number, { call: PendingCall | undefined }>();
  /** Calls that were given up. They count against the limit until the engine answers them. */
  readonly #abandoned = new Set<number>();
  readonly #streams = new Map<number, PortStream>();
  readonly #whyClosed: ConnectOptions<unknown>['whyClosed'];
  readonly #now: (() => number) | undefined;
  #ids = 0;
  #closed = false;
  #settleClosed!: () => void;

  constructor(
    port: EnginePort,
    limits: PortLimits,
    { whyClosed, now }: Pick<ConnectOptions<unknown>, 'whyClosed' | 'now'>,
  ) {
    this.#whyClosed = whyClosed;
    this.#now = now;
    this.#port = port;
    this.#limits = limits;
    this.closed = new Promise((resolve) => (this.#settleClosed = resolve));
    port.on('message', (message) => this.#receive(message as FromEngine));
    // The lost message may have answered any pending call, so all of them must fail.
    port.on('messageerror', () => this.close());
    port.on('close', () => this.#release());
  }

  async call(method: string, write: boolean, request: unknown, control: CallControl = {}): Promise<unknown> {
    const { signal, timeoutMs } = control;
    if (this.#closed)
      throw this.#explained(write, 'not-applied') ?? refused('ERR_CLOSED', 'the engine is closed', write);
    if (this.#calls.size + this.#abandoned.size >= this.#limits.portCalls) throw this.#overloaded('portCalls', write);
    if (signal?.aborted === true)
      throw refused('ERR_ABORTED', 'the call was aborted by its signal', write, signal.reason);
    const id = ++this.#ids;
    const answer = new Promise<unknown>((resolve, reject) => {
      // The answer is still awaited: only the engine knows whether a write was applied by then.
      const unlisten = signal === undefined ? undefined : onceAborted(signal, () => this.#post({ kind: 'cancel', id }));
      const sinceMs = this.#now?.() ?? 0;
      this.#calls.set(id, {
        call: { method, write, signal, timeoutMs, sinceMs, unlisten, parts: [], resolve, reject },
      });
    });
    try {
      const [sent, cancellable] = [forPort(this.#port, request), signal !== undefined];
      const message = { kind: 'call', id, method, request: sent, timeoutMs, cancellable } as const;
      this.#post(method === 'range' ? { packed: true, ...message } : message);
    } catch (cause) {
      this.#take(id)?.reject(uncloneable(cause, write));
    }
    return answer;
  }

  /** On a closed port the message is lost, like those in flight. */
  notice(method: string, request: unknown): void {
    this.#post({ kind: 'notice', id: 0, method, request: forPort(this.#port, request) });
  }

  open(method: string, request: unknown): EngineStream<unknown> {
    if (this.#closed) {
      const reason = this.#explained(false, 'not-applied');
      if (reason === undefined) throw refused('ERR_CLOSED', 'the engine is closed', false);
      const failed = new PortStream({ pull: () => undefined, close: () => undefined });
      failed.fail(reason);
      return failed;
    }
    if (this.#streams.size >= this.#limits.portStreams) throw this.#overloaded('portStreams', false);
    const id = ++this.#ids;
    try {
      this.#post({ kind: 'open', id, method, request: forPort(this.#port, request) });
    } catch (cause) {
      throw uncloneable(cause, false);
    }
    const stream = new PortStream({
      pull: () => this.#post({ kind: 'pull', id }),
      close: () => {
        this.#take(id);
        if (this.#streams.delete(id)) this.#post({ kind: 'close', id });
      },
    });
    this.#streams.set(id, stream);
    if (this.#now !== undefined) {
      const timeoutMs = (request as CallControl | null)?.timeoutMs;
      const waiting = { method, write: false, signal: undefined, timeoutMs, sinceMs: this.#now() };
      const reject = (error: unknown): void => stream.fail(error);
      this.#calls.set(id, { call: { ...waiting, unlisten: undefined, parts: [], resolve: () => undefined, reject } });
    }
    return stream;
  }

  giveUp(why: (call: WaitingCall) => CoterieError | undefined): void {
    for (const [id, { call }] of this.#calls) {
      const error = why(call!);
      if (error === undefined) continue;
      this.#take(id)!.reject(error);
      if (this.#streams.delete(id)) this.#post({ kind: 'close', id });
      else this.#abandoned.add(id);
    }
  }

  #receive(message: FromEngine): void {
    const { id } = message;
    switch (message.kind) {
      case 'result':
        this.#answer(id, message.value);
        return;
      case 'part':
        this.#calls.get(id)?.call!.parts.push(message.entries);
        return;
      case 'items':
        this.#take(id);
        this.#streams.get(id)?.receive(message.items);
        if (message.items === undefined) this.#streams.delete(id);
        return;
      case 'error': {
        const call = this.#take(id);
        call?.reject(revived(message.error, call.signal));
        this.#streams.get(id)?.fail(fromPlainError(message.error));
        this.#streams.delete(id);
        return;
      }
    }
  }

  #answer(id: number, value: unknown): void {
    // Before the call is taken: if this throws, closing the port rejects it.
    const call = this.#calls.get(id)?.call;
    const whole = call?.method === 'range' || call?.parts.length ? ofParts(call.parts, value) : value;
    this.#take(id)?.resolve(whole);
  }

  #take(id: number): PendingCall | undefined {
    const slot = this.#calls.get(id);
    const call = slot?.call;
    if (slot === undefined) this.#abandoned.delete(id);
    else slot.call = undefined;
    this.#calls.delete(id);
    call?.unlisten?.();
    return call;
  }

  #post(message: ToEngine): void {
    if (!this.#closed) this.#port.postMessage(message);
  }

  #explained(write: boolean, outcome: Outcome): CoterieError | undefined {
    const reason = this.#whyClosed?.();
    if (reason === undefined) return undefined;
    const { code, message, retryable, fields } = toPlainError(reason);
    return new CoterieError(code, {
      ...fields,
      message,
      retryable,
      cause: reason.cause,
      ...(write ? { outcome } : {}),
    });
  }

  #overloaded(name: keyof PortLimits, write: boolean): CoterieError {
    return refused('ERR_OVERLOADED', `the port has ${this.#limits[name]} open (limit ${name})`, write);
  }

  close(): void {
    this.#release();
    this.#port.close();
  }

  #release(): void {
    if (this.#closed) return;
    this.#closed = true;
    for (const id of [...this.#calls.keys()]) {
      const call = this.#take(id);
      call?.reject(this.#explained(call.write, 'unknown') ?? lost(call.write));
    }
    // One error for all, because thousands of stack traces would stall the event loop.
    let error: CoterieError | undefined;
    for (const stream of [...this.#streams.values()])
      stream.fail((error ??= this.#explained(false, 'unknown') ?? lost(false)));
    this.#streams.clear();
    this.#settleClosed();
  }
}

/** Before anything was sent. */
function refused(
  code: 'ERR_CLOSED' | 'ERR_OVERLOADED' | 'ERR_ABORTED',
  message: string,
  write: boolean,
  cause?: unknown,
): CoterieError {
  return new CoterieError(code, { message, cause, ...(write ? { outcome: 'not-applied' } : {}) });
}

function lost(write: boolean): CoterieError<'ERR_CLOSED'> {
  const message = 'the engine closed before it answered';
  return new CoterieError('ERR_CLOSED', { message, ...(write ? { outcome: 'unknown' } : {}) });
}

function uncloneable(cause: unknown, write: boolean): CoterieError<'ERR_INVALID_ARGUMENT'> {
  return new CoterieError('ERR_INVALID_ARGUMENT', {
    message: 'request cannot be sent to the engine: it is not structured-cloneable',
    argument: 'request',
    cause,
    ...(write ? { outcome: 'not-applied' } : {}),
  });
}

/** A signal's reason does not cross the port, so it is restored here. */
function revived(plain: PlainError, signal: AbortSignal | undefined): CoterieError {
  if (plain.code !== 'ERR_ABORTED' || signal?.aborted !== true) return fromPlainError(plain);
  const { message, retryable, outcome, fields } = plain;
  const known = outcome === undefined ? {} : { outcome };
  return new CoterieError('ERR_ABORTED', { ...fields, message, retryable, ...known, cause: signal.reason });
}

/** The engine at the other end of a port, where `serveEngine` serves it. */
export function connectEngine<E extends object = KvEngine>(
  port: EnginePort,
  options: ConnectOptions<E> = {},
): EngineConnection<E> {
  const connection = new Connection(port, { ...defaultPortLimits, ...options.limits }, options);
  const engine: Record<string, unknown> = {};
  for (const [method, kind] of Object.entries(options.surface ?? kvSurface)) {
    engine[method] =
      kind === 'stream'
        ? (request: unknown) => connection.open(method, request)
        : kind === 'notice'
          ? (request: unknown) => connection.notice(method, request)
          : (request: unknown, control?: CallControl) => connection.call(method, kind === 'write', request, control);
  }
  return {
    engine: engine as unknown as E,
    closed: connection.closed,
    close: () => connection.close(),
    giveUp: (why) => connection.giveUp(why),
    ref: () => port.ref(),
    unref: () => port.unref(),
  };
}
