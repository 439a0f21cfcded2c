/**
 * `createConsole`: a web console for the application's own HTTP server.
 *
 * @packageDocumentation
 * @module coterie/console
 */
export * from '@coterie/console';
