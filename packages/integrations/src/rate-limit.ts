export { CoterieRateLimitStore } from './rate-limit/express-store.js';
export { createFastifyRateLimitStore, type FastifyRateLimitStore } from './rate-limit/fastify-store.js';
export { CoterieThrottlerStorage } from './rate-limit/throttler-storage.js';
export type { RateLimitStoreOptions } from './rate-limit/window-counters.js';
