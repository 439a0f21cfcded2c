import type { Readable, Writable } from 'node:stream';
import { clearTimeout, setTimeout } from '@coterie/system';
import { ExhaustedError, type Allowance, type Budget } from '../budget/budget.js';
import type { Backend, Call, Connection, Method, User } from '../call.js';
import type { Route } from '../services/routes.js';
import { lengthOf, type Codec, type LongResponse, type SizeLimit } from '../wire/codec.js';
import { grpcCodec } from '../wire/grpc-codec.js';
import type { KeyValue } from '../wire/messages.js';
import { gatewayError, StatusError } from '../wire/status.js';
import { Inbox } from './inbox.js';
import { joined, Outbox } from './outbox.js';

/** A transport's side of one call. */
export interface Channel {
  readonly connection: Connection;
  readonly token: string | undefined;
  readonly origin: string | undefined;
  /** The client wants an error instead of waiting while this member has no leader. */
  readonly requiresLeader: boolean;
  /** The `grpc-timeout` header. */
  readonly timeout: string | undefined;
  readonly codec: Codec;
  readonly source: Readable;
  /** Emits `close` when the response was sent, or the client has gone. */
  readonly sink: Writable;
  /** Precedes each response. @param bytes the size of the only response */
  begin(bytes?: number): void;
  end(error: StatusError | undefined): void;
  /** The outcome of a call whose deadline has passed. */
  expired(): StatusError | undefined;
}

/** What an exchange needs of its gateway. */
export interface ExchangeHost extends Backend {
  readonly budget: Budget;
  /** The open streams, locks and campaigns. */
  readonly streams: Set<Exchange>;
  statusOf(error: unknown): StatusError;
}

/** Calls that wait for other clients, so they must leave capacity for the calls that end the wait. */
export const waitingCalls = /\/(?:Watch|Lock|Campaign|Observe)$/;
/** The objects of an open call, those of the HTTP server included. */
const callBytes = 8 << 10;
/** How long the request of a unary call may take to arrive. */
const requestMs = 60_000;
const timeoutUnitsMs: Partial<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1_000, m: 1, u: 1e-3, n: 1e-6 };

/** One call, from its headers until its work has stopped and its response has left. */
export class Exchange implements Call {
  readonly peer: Backend['peer'];
  readonly engine: Backend['engine'];
  readonly connection: Connection;
  readonly memory: Allowance;
  readonly channel: Channel;
  readonly #host: ExchangeHost;
  readonly #route: Route;
  readonly #caller: User | StatusError;
  readonly #inbox: Inbox;
  readonly #abort = new AbortController();
  #outbox: Outbox | undefined;
  #user: User | undefined;
  #deadline: NodeJS.Timeout | undefined;
  #arrival: NodeJS.Timeout | undefined;
  /** Aborting is slow, so a unary call that has its result skips it. */
  #answered = false;
  #ended = false;
  /** The method and the transport each hold the call's memory. */
  #holders = 2;

  /** @param caller the account, or why there is none */
  constructor(host: ExchangeHost, route: Route, channel: Channel, caller: User | StatusError, limit: SizeLimit) {
    this.#host = host;
    this.peer = host.peer;
    this.engine = host.engine;
    this.#route = route;
    this.#caller = caller;
    this.channel = channel;
    this.connection = channel.connection;
    this.memory = host.budget.open(caller instanceof StatusError ? undefined : caller, this.connection, (error) => {
      // A client that does not read would keep the call open.
      if (channel.sink.writableLength > 0) channel.sink.destroy();
      this.end(error);
    });
    this.#inbox = new Inbox(channel.codec.parser(route.request, limit), this.memory);
  }

  user(): User {
    return (this.#user ??= this.account().until(this.#abort.signal));
  }

  account(): User {
    if (this.#caller instanceof StatusError) throw this.#caller;
    return this.#caller;
  }

  encodePage(kvs: readonly KeyValue[]): Uint8Array {
    return this.channel.codec.encodePage(kvs);
  }

  /** Never rejects. */
  async run(): Promise<void> {
    const [route, { source, sink, timeout }] = [this.#route, this.channel];
    sink.once('close', () => {
      this.#stop();
      this.#release();
    });
    try {
      this.memory.lasting = waitingCalls.test(route.name);
      this.memory.hold(callBytes);
      if (this.memory.lasting || 'stream' in route) this.#host.streams.add(this);
      if (timeout !== undefined) this.#deadline = setTimeout(() => this.end(this.channel.expired()), msOf(timeout));
      source.on('data', (chunk: Buffer) => this.#receive(chunk)).on('end', () => this.#inbox.end());
      await ('unary' in route ? this.#unary(route.unary) : this.#stream(route.stream));
      this.end(undefined);
    } catch (error) {
      this.end(error);
    }
    this.#release();
  }

  /** Ends the call with an error, or with success for undefined. Later outcomes are ignored. */
  end(error: unknown): void {
    if (!this.#stop()) return;
    // A client would read the status as a part of the unfinished response.
    if (this.#outbox?.unfinished === true) this.channel.sink.destroy();
    // Go's client resumes a stream after Unavailable, but not after ResourceExhausted.
    else if (error instanceof ExhaustedError && 'stream' in this.#route)
      this.channel.end(new StatusError('Unavailable', error.message));
    else this.channel.end(error === undefined ? undefined : this.#host.statusOf(error));
  }

  #receive(chunk: Buffer): void {
    try {
      this.#inbox.push(chunk);
    } catch (error) {
      this.end(error);
    }
  }

  async #unary(run: Extract<Method, { unary: unknown }>['unary']): Promise<void> {
    const { codec, sink } = this.channel;
    this.#arrival = setTimeout(() => this.end(tooSlow()), requestMs);
    const parsed = await this.#inbox.next();
    // As in grpc-go. In JSON, an empty body is an empty request.
    if (parsed === undefined && codec === grpcCodec) throw gatewayError('Internal', 'the call has no request message');
    const request = parsed?.message ?? this.#route.request.create();
    if ((await this.#inbox.next()) !== undefined)
      throw gatewayError('InvalidArgument', 'the body has more than one request');
    clearTimeout(this.#arrival);
    if (this.#hasEnded()) return;
    const response = await run(request as never, this);
    this.#answered = true;
    const turn = this.memory.turn();
    if (turn !== undefined) await turn;
    if (this.#hasEnded()) return;
    const parts = joined(codec.encode(this.#route.response, response, false));
    const bytes = lengthOf(parts);
    // The request may have been a write, so a response that fits into the call's own bytes is never refused.
    if (bytes > callBytes) this.memory.resize(callBytes + bytes);
    this.channel.begin(bytes);
    if (parts.length === 1) sink.write(parts[0]);
    else await this.#openOutbox().write(parts);
  }

  #stream(run: Extract<Method, { stream: unknown }>['stream']): Promise<void> {
    const outbox = this.#openOutbox();
    const requests = this.#inbox as AsyncIterable<unknown> as AsyncIterable<never>;
    return run({ requests, signal: this.#abort.signal, send: (...responses) => outbox.send(responses) }, this);
  }

  #openOutbox(): Outbox {
    const encode = (response: object): Iterable<Uint8Array> => {
      const [{ codec }, type] = [this.channel, this.#route.response];
      this.channel.begin();
      if ('runs' in response) return codec.encodeLong(type, response as LongResponse);
      return joined(codec.encode(type, response, true));
    };
    return (this.#outbox = new Outbox(this.channel.sink, this.memory, encode, (error) => this.end(error)));
  }

  #hasEnded(): boolean {
    return this.#ended;
  }

  /** @returns whether the call was still open */
  #stop(): boolean {
    if (this.#ended) return false;
    this.#ended = true;
    this.memory.abandon();
    clearTimeout(this.#deadline);
    clearTimeout(this.#arrival);
    this.#host.streams.delete(this);
    this.#inbox.close();
    this.#outbox?.close();
    if (!this.#answered) this.#abort.abort(ended);
    return true;
  }

  #release(): void {
    if (--this.#holders === 0) this.memory.close();
  }
}

/** The reason of every abort. Creating one for each call is slow. */
const ended = new DOMException('the call has ended', 'AbortError');

function tooSlow(): StatusError {
  return gatewayError('DeadlineExceeded', `the request did not arrive within ${requestMs} ms (limit requestMs)`);
}

/** Parses gRPC's format for a timeout, such as `1500m`. */
function msOf(timeout: string): number {
  const unitMs = /^\d{1,8}\D$/.test(timeout) ? timeoutUnitsMs[timeout.slice(-1)] : undefined;
  if (unitMs !== undefined) return Math.ceil(Number.parseInt(timeout, 10) * unitMs);
  throw gatewayError('InvalidArgument', 'Grpc-Timeout must be up to 8 digits and a unit, such as 5S or 500m');
}
