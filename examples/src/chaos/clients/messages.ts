import { setTimeout as sleep } from 'node:timers/promises';
import { CoterieError, type ChannelMessage, type ChannelSubscription, type Kv } from 'coterie';
import type { ProcessLog } from '../process-log.js';
import type { Random } from '../random.js';
import { callMs } from './client.js';

const prefix = 'messages/';
const burstMax = 6;
const pauseMsMax = 400;
/** A large message is cut into several pieces, so that a fault can hit its middle. */
const large = { every: 199, bytes: 300_000 };

/** A publisher's order must hold across channels. */
const channelOf = (n: number): string => `${prefix}${n % 3}`;
const valueOf = (publisher: number, n: number): string =>
  `${publisher} ${n} `.padEnd(n % large.every === 0 ? large.bytes : 100, `${n},`);
const isFinal = (error: unknown): boolean =>
  error instanceof CoterieError && (error.code === 'ERR_CLOSED' || error.code === 'ERR_REMOVED');

/** The channel traffic of one process: it subscribes to all messages, and publishes numbered ones. */
export class Messages {
  /** Whether its subscription has yet to start, or to resume after a gap. */
  isInterrupted = true;
  readonly #kv: Kv;
  readonly #log: ProcessLog;
  readonly #id: number;
  #published = 0;

  /** @param id unique among all processes of the run */
  constructor(kv: Kv, log: ProcessLog, id: number) {
    this.#kv = kv;
    this.#log = log;
    this.#id = id;
  }

  /** Publishes until `signal` aborts. The subscription lasts until the store closes. */
  async run(random: Random, pauses: number, signal: AbortSignal): Promise<void> {
    const subscription = await this.#subscribe(signal);
    while (subscription?.signal.aborted === false && !signal.aborted) {
      await Promise.all(Array.from({ length: 1 + random.nextInt(burstMax) }, () => this.#publish()));
      await sleep(random.between(0, pauses * pauseMsMax), undefined, { signal }).catch(() => undefined);
    }
  }

  async #subscribe(signal: AbortSignal): Promise<ChannelSubscription | undefined> {
    const log = this.#log;
    let isInGap = false;
    const onGap = ({ resumed }: { resumed: boolean }): void => {
      this.isInterrupted = isInGap = !resumed;
      log.write({ t: 'gap', ns: log.now(), resumed });
    };
    const ended = (error: unknown): void => {
      if (!isFinal(error)) log.write({ t: 'fault', text: `a subscription ended with ${String(error)}` });
    };
    while (!signal.aborted) {
      try {
        const options = { onGap, timeoutMs: callMs };
        const subscription = await this.#kv.subscribe({ prefix }, (message) => this.#receive(message), options);
        this.isInterrupted = isInGap;
        log.write({ t: 'subscribed', ns: log.now(), process: this.#id });
        subscription.signal.addEventListener('abort', () => ended(subscription.signal.reason));
        return subscription;
      } catch (error) {
        if (error instanceof CoterieError && error.retryable) continue;
        ended(error);
        break;
      }
    }
    return undefined;
  }

  #receive({ channel, value }: ChannelMessage): void {
    const log = this.#log;
    const [publisher = 0, n = 0] = value.split(' ', 2).map(Number);
    if (channel === channelOf(n) && value === valueOf(publisher, n))
      log.write({ t: 'message', ns: log.now(), publisher, n });
    else log.write({ t: 'fault', text: `a damaged message arrived on ${channel}: ${value.slice(0, 40)}` });
  }

  async #publish(): Promise<void> {
    const log = this.#log;
    const n = ++this.#published;
    log.write({ t: 'publish', ns: log.now(), n });
    try {
      await this.#kv.publish(channelOf(n), valueOf(this.#id, n), { timeoutMs: callMs });
      log.write({ t: 'published', ns: log.now(), n, outcome: 'accepted' });
    } catch (error) {
      if (!(error instanceof CoterieError)) log.write({ t: 'fault', text: `a publish failed with ${String(error)}` });
      const isRefused = error instanceof CoterieError && error.outcome === 'not-applied';
      log.write({ t: 'published', ns: log.now(), n, outcome: isRefused ? 'refused' : 'unknown' });
    }
  }
}
