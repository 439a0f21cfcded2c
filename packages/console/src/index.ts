/**
 * A web console for a peer: members, keys, locks, services and configuration. Applications import it from
 * `coterie/console`.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import { createServer } from 'node:http';
 * import { createConsole } from '@coterie/console';
 * import { openPeer } from '@coterie/peer';
 *
 * const peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'example', solo: true } });
 * const server = createServer(createConsole(peer, { open: true })).listen(0, '127.0.0.1');
 * peer.onClose(() => server.close());
 * await peer.ready();
 * await peer.close();
 * ```
 */
export { createConsole, type ConsoleHandler } from './create-console.js';
export type { ConsoleOptions, ConsoleUser } from './options.js';
