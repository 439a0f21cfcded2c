/**
 * A remote client: a cluster's full `Kv` API for a process without a replica. Applications import it from `coterie`, or
 * from `coterie/client` if they need nothing else.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import { connect } from '@coterie/client';
 *
 * export async function greet(urls: readonly string[]): Promise<void> {
 *   await using client = await connect({ urls, cluster: { id: 'example' } });
 *   await client.put('greeting', 'hello');
 * }
 * ```
 */
export { connect, memberMetrics, streamBackup, type Client, type MemberStatus } from './connect.js';
export { connectLocal, type LocalClientOptions } from './connect-local.js';
export type { ClientOptions } from './options.js';
export type { ClientPorts, MemberLink } from './ports.js';
export type { RemoteBackupOptions } from './remote-backup.js';
export { RemoteEngine } from './remote-engine.js';
