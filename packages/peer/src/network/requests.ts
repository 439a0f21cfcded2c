import type { Clock } from '@coterie/raft';
import type { ControlMessage } from './control-message.js';
import type { Destination, MemberTransport } from './member-transport.js';

/** A request is abandoned after this long. A transport usually gives up earlier, with a better reason. */
const requestMsMax = 5000;
/** The most requests in flight. Further ones are skipped, and their senders repeat them. */
const inFlightMax = 16;

/** Control messages to addresses, with or without a link. At most one is in flight per address. */
export class Requests {
  readonly #transport: Pick<MemberTransport, 'ask'>;
  readonly #clock: Clock;
  readonly #inFlight = new Map<string, () => void>();

  constructor(transport: Pick<MemberTransport, 'ask'>, clock: Clock) {
    this.#transport = transport;
    this.#clock = clock;
  }

  get pending(): number {
    return this.#inFlight.size;
  }

  /** @param done receives the answer, or the reason why there is none; it must not throw */
  send(to: Destination, message: ControlMessage, done: (answer: ControlMessage | Error) => void): void {
    if (this.#inFlight.has(to.address) || this.#inFlight.size >= inFlightMax) return;
    const abort = new AbortController();
    const timer = this.#clock.setInterval(() => settle(new Error(`no answer within ${requestMsMax} ms`)), requestMsMax);
    const cancel = (): void => {
      this.#inFlight.delete(to.address);
      this.#clock.clearInterval(timer);
      abort.abort();
    };
    const settle = (answer: ControlMessage | Error): void => {
      if (abort.signal.aborted) return;
      cancel();
      done(answer);
    };
    this.#inFlight.set(to.address, cancel);
    this.#transport
      .ask(to, message, abort.signal)
      .then(settle, (error: unknown) => settle(error instanceof Error ? error : new Error(String(error))));
  }

  /** Abandons all requests. Their callbacks are not called. */
  cancel(): void {
    for (const cancel of [...this.#inFlight.values()]) cancel();
  }
}
