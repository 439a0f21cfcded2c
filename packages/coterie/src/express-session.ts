/**
 * A session store for express-session and `@fastify/session`. It needs the package `express-session`.
 *
 * @packageDocumentation
 * @module coterie/express-session
 */
export { CoterieStore, CoterieStore as default } from './adapters/session-store.js';
export type { CoterieStoreOptions, SessionCallback, StoredSession } from './adapters/session-store.js';
