/**
 * `connect` alone, for programs that start often or are bundled: no native part, and nothing that a peer needs.
 *
 * @packageDocumentation
 * @module coterie/client
 * @example
 * ```ts
 * import { connect } from 'coterie/client';
 *
 * export async function greet(urls: readonly string[]): Promise<void> {
 *   await using client = await connect({ urls, cluster: { id: 'example' } });
 *   await client.put('greeting', 'hello');
 * }
 * ```
 */
export { connect, type Client, type ClientOptions, type MemberStatus } from '@coterie/client';
export { CoterieError } from '@coterie/errors';
export { clear, type Cleared, type ClearOptions } from '@coterie/kv';
