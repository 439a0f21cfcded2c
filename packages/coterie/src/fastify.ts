/**
 * A Fastify plugin.
 *
 * @packageDocumentation
 * @module coterie/fastify
 */
export * from '@coterie/integrations/fastify';
export { default } from '@coterie/integrations/fastify';
