/**
 * A session store for express-session and `@fastify/session`. It needs the package `express-session`.
 *
 * @packageDocumentation
 * @module coterie/express-session
 */
export * from '@coterie/integrations/express-session';
export { CoterieStore as default } from '@coterie/integrations/express-session';
