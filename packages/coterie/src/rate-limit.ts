/**
 * Stores for `express-rate-limit`, `@fastify/rate-limit` and `@nestjs/throttler`. It loads none of them.
 *
 * @packageDocumentation
 * @module coterie/rate-limit
 */
export * from '@coterie/integrations/rate-limit';
