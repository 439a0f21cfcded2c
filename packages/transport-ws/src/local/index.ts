/**
 * The local socket of a shared peer: the client protocol over a Unix socket or a named pipe.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import { LocalDialler } from '@coterie/transport-ws/local';
 *
 * export const diallerOf = (dataDir: string): LocalDialler => new LocalDialler({ dataDir, keepAliveMs: 1_000 });
 * ```
 */
export { sameLock } from '@coterie/system';
export { readEndpoint } from './endpoint.js';
export { LocalDialler, type ExpectedPeer } from './local-dialler.js';
export { LocalServer } from './local-server.js';
