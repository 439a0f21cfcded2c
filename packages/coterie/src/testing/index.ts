/**
 * In-memory clusters on virtual time for an application's tests.
 *
 * @packageDocumentation
 * @module coterie/testing
 * @example
 * ```ts
 * import { createTestCluster } from 'coterie/testing';
 *
 * const cluster = await createTestCluster({ size: 3 });
 * await cluster.peers[0].put('code', '1234', { ttlMs: 60_000 });
 * await cluster.advance(61_000);
 * console.log(await cluster.peers[1].get('code')); // undefined
 * await cluster.close();
 * ```
 */
export { createTestCluster, type TestCluster, type TestClusterOptions } from './test-cluster.js';
