import { logBasics } from './log-basics.js';
import { logRestarts } from './log-restarts.js';
import { logReads } from './log-reads.js';
import { type LogPlace, LogDriver } from './log-driver.js';
import { suiteOf, type Register, type Suite } from './suite.js';

/**
 * The conformance suite for a `LogStorage`. It tests the guarantees that Raft relies on.
 *
 * @param make creates a new, empty storage location
 * @param register a test runner's `test(name, run)`. Without it, run `suite.tests` yourself.
 * @example
 * ```ts
 * import { MemoryLogStorage } from 'coterie/raft';
 * import { logStorageSuite } from 'coterie/raft/testing';
 *
 * const suite = logStorageSuite(async () => {
 *   const log = new MemoryLogStorage({ defer: setImmediate });
 *   return { open: () => log, crash: async () => log.crash() };
 * });
 * for (const { run } of suite.tests) await run();
 * ```
 */
export function logStorageSuite(make: () => Promise<LogPlace>, register?: Register): Suite {
  const run = async (body: (driver: LogDriver) => Promise<void>): Promise<void> => {
    const place = await make();
    const driver = new LogDriver(place);
    try {
      await body(driver);
      driver.assertCallbacks();
    } finally {
      await driver.log.close();
      await place.dispose?.();
    }
  };
  return suiteOf('log storage', [...logBasics, ...logRestarts, ...logReads], run, register, '');
}
