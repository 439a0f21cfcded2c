/**
 * A Fastify plugin.
 *
 * @packageDocumentation
 * @module coterie/fastify
 */
export * from '@coterie/integrations/fastify';
export { fastifyCoterie as default } from '@coterie/integrations/fastify';
