import type { AnyKv } from '@coterie/kv';
import { createCounters, type Counters } from './slack-counters.js';
import { keyPart, type Penalty, type RateLimitStoreOptions } from './window-counters.js';

/** Added to a counter when its block is stored. If that write is lost, the next request repeats it. */
const blocked = 2 ** 48;

/** A storage for `@nestjs/throttler`. One serves all throttlers of an application. */
export class CoterieThrottlerStorage {
  readonly #counters: Counters;

  /** @throws CoterieError ERR_INVALID_ARGUMENT */
  constructor(kv: AnyKv, options: RateLimitStoreOptions = {}) {
    this.#counters = createCounters(kv, options);
  }

  /** Counts a request. The one that exceeds the limit starts the block. The arguments are in ms, the results in s. */
  async increment(
    key: string,
    ttl: number,
    limit: number,
    blockDuration: number,
    throttlerName: string,
  ): Promise<{ totalHits: number; timeToExpire: number; isBlocked: boolean; timeToBlockExpire: number }> {
    const block: Penalty = (hits) =>
      hits > limit && hits < blocked && blockDuration > 0 ? [blocked + hits, blockDuration] : undefined;
    const stored = `nest/${keyPart(throttlerName)}/${keyPart(key)}`;
    const { hits, remainingMs } = await this.#counters.hit(stored, ttl, `${limit} ${blockDuration}`, block, limit);
    const [seconds, isBlocked] = [Math.ceil(remainingMs / 1000), hits > limit];
    return { totalHits: hits % blocked, timeToExpire: seconds, isBlocked, timeToBlockExpire: isBlocked ? seconds : 0 };
  }
}
