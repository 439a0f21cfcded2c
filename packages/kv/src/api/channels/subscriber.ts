import { CoterieError, describeThrown } from '@coterie/errors';
import { inRootContext } from '@coterie/system';
import type { ChannelRecord, Interest } from '../../channels/records.js';
import type { BinaryKey } from '../../command/binary-key.js';
import type { ViewCodec } from '../encoding/view-codec.js';
import type { Logger } from '../logger.js';
import type { ChannelGap, ChannelMessage } from './channel.js';
import type { PendingCall } from './pending-calls.js';

/** The validated arguments of `subscribe`. */
export interface SubscriberParts {
  readonly codec: ViewCodec;
  readonly interest: Interest;
  readonly listener: (message: ChannelMessage<unknown, unknown>) => unknown;
  readonly onGap: ((gap: ChannelGap) => unknown) | undefined;
}

/** One subscription. It decodes messages and calls the application, whose errors it logs. */
export class Subscriber {
  readonly id: number;
  readonly parts: SubscriberParts;
  /** The call of `subscribe`, until it has settled. */
  starting: PendingCall | undefined;
  /** Whether a break happened while it was starting. */
  wasInterrupted = false;
  /** Removes the listener of the application's signal. */
  unlisten: (() => void) | undefined;
  readonly #logger: Logger;
  #controller: AbortController | undefined;
  /** Null after `close()`, whose error is only made if the application asks for it. */
  #ended: CoterieError | null | undefined;

  constructor(id: number, parts: SubscriberParts, logger: Logger) {
    this.id = id;
    this.parts = parts;
    this.#logger = logger;
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    this.#abortIfEnded();
    return this.#controller.signal;
  }

  get hasEnded(): boolean {
    return this.#ended !== undefined;
  }

  end(reason: CoterieError | null): void {
    this.#ended = reason;
    this.unlisten?.();
    this.#abortIfEnded();
  }

  #abortIfEnded(): void {
    if (this.#ended === undefined || this.#controller?.signal.aborted !== false) return;
    this.#controller.abort(this.#ended ?? new CoterieError('ERR_CLOSED', { message: 'the subscription is closed' }));
  }

  deliver({ name, value, number: revision }: ChannelRecord): void {
    const { codec, listener } = this.parts;
    // A view cannot name the channel whose name is its namespace.
    if (name.length === codec.namespace.length) return;
    let message: ChannelMessage<unknown, unknown>;
    try {
      const channel = codec.keys.decode(name.slice(codec.namespace.length));
      message = { channel, value: codec.values.decode(value), revision };
    } catch (error) {
      const remedy = 'Publish and subscribe with the same encoding';
      const fields = { channel: shownName(name), code: 'ERR_DECODING', error: describeThrown(error), remedy };
      this.#logger.error(fields, "a message cannot be decoded with this view's encoding, and was skipped");
      return;
    }
    this.#call(listener, message);
  }

  /** @returns false if the application has no `onGap` */
  reportGap(resumed: boolean): boolean {
    const { onGap } = this.parts;
    if (onGap !== undefined) this.#call(onGap, { resumed });
    return onGap !== undefined;
  }

  #call<T>(fn: (argument: T) => unknown, argument: T): void {
    try {
      const result = inRootContext(() => fn(argument)) as Partial<PromiseLike<unknown>> | null | undefined;
      if (typeof result?.then === 'function') result.then(undefined, (error: unknown) => this.#failed(error));
    } catch (error) {
      this.#failed(error);
    }
  }

  #failed(error: unknown): void {
    const stack = error instanceof Error ? error.stack : undefined;
    const channel = shownName(this.parts.interest.name);
    const fields = { warning: 'HANDLER', channel, error: describeThrown(error), stack };
    this.#logger.error(fields, 'a listener of a channel failed');
  }
}

/** A name or prefix for a log record. */
export function shownName(name: BinaryKey): string {
  return JSON.stringify(Buffer.from(name.slice(0, 200), 'latin1').toString());
}
