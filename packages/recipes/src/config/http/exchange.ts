import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import type { ErrorCode } from '@coterie/errors';
import type { RecipeClock } from '../../kernel/system-clock.js';

/** How long a reader may take to accept a response or an event before it is disconnected, in ms. */
export const writeTimeoutMs = 30_000;

/** `no-transform` keeps compression middleware and proxies from buffering a stream. */
export const commonHeaders = { 'cache-control': 'no-store, no-transform', 'x-content-type-options': 'nosniff' };

/** One request and its response, with the resources that they hold. */
export class Exchange {
  readonly response: ServerResponse;
  readonly #clock: RecipeClock;
  readonly #cleanups: (() => void)[] = [];
  #ended = false;

  constructor(request: IncomingMessage, response: ServerResponse, clock: RecipeClock) {
    this.response = response;
    this.#clock = clock;
    response.once('close', () => this.#end());
    // The caller may have disconnected during earlier middleware.
    if (request.socket.destroyed) this.#end();
  }

  /** Whether more can be written. */
  get open(): boolean {
    return !this.#ended && !this.response.writableEnded;
  }

  /** Runs `cleanup` when the response is delivered or the connection is lost, or now if that has happened. */
  defer(cleanup: () => void): void {
    if (this.#ended) cleanup();
    else this.#cleanups.push(cleanup);
  }

  /** Calls `fn` periodically until the exchange ends. */
  every(ms: number, fn: () => void): void {
    const timer = this.#clock.setInterval(fn, ms);
    this.defer(() => this.#clock.clearInterval(timer));
  }

  /** Sends a complete JSON response, or ends a stream that has started. */
  reply(status: number, body: readonly Uint8Array[] = [], headers: OutgoingHttpHeaders = {}): void {
    if (!this.open) return;
    const { response } = this;
    if (!response.headersSent) {
      const length = body.reduce((sum, chunk) => sum + chunk.length, 0);
      const content = length > 0 && { 'content-type': 'application/json; charset=utf-8', 'content-length': length };
      response.writeHead(status, { ...commonHeaders, ...content, ...headers });
      for (const chunk of body) response.write(chunk);
    }
    response.end();
    this.every(writeTimeoutMs, () => this.disconnect());
  }

  /** Replies with an error document. It has a `code` only if one applies. */
  fail(status: number, code: ErrorCode | undefined, message: string, headers?: OutgoingHttpHeaders): void {
    const retry = status === 503 && { 'retry-after': '1', connection: 'close' };
    this.reply(status, [Buffer.from(`${JSON.stringify({ code, message })}\n`)], { ...retry, ...headers });
  }

  disconnect(): void {
    this.response.destroy();
    this.#end();
  }

  #end(): void {
    this.#ended = true;
    for (const cleanup of this.#cleanups.splice(0)) cleanup();
  }
}
