import type { AnyKv } from '@coterie/kv';
import { keyPart, WindowCounters, type RateLimitStoreOptions } from './window-counters.js';

/** A storage for `@nestjs/throttler`. One serves all throttlers of an application. */
export class CoterieThrottlerStorage {
  readonly #counters: WindowCounters;

  /** @throws CoterieError ERR_INVALID_ARGUMENT */
  constructor(kv: AnyKv, options: RateLimitStoreOptions = {}) {
    this.#counters = new WindowCounters(kv, options);
  }

  /** Counts a request. The one that exceeds the limit starts the block. The arguments are in ms, the results in s. */
  async increment(
    key: string,
    ttl: number,
    limit: number,
    blockDuration: number,
    throttlerName: string,
  ): Promise<{ totalHits: number; timeToExpire: number; isBlocked: boolean; timeToBlockExpire: number }> {
    const block = (first: number, last: number): number | undefined =>
      first - 1 <= limit && last > limit && blockDuration > 0 ? blockDuration : undefined;
    const stored = `nest/${keyPart(throttlerName)}/${keyPart(key)}`;
    const { hits, remainingMs } = await this.#counters.hit(stored, ttl, `${limit} ${blockDuration}`, block);
    const [seconds, isBlocked] = [Math.ceil(remainingMs / 1000), hits > limit];
    return { totalHits: hits, timeToExpire: seconds, isBlocked, timeToBlockExpire: isBlocked ? seconds : 0 };
  }
}
