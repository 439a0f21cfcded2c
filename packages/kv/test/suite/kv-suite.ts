import { closing } from './closing-suite.js';
import { encodings } from './encodings-suite.js';
import { expiry } from './expiry-suite.js';
import { badInput } from './input-suite.js';
import { leases } from './lease-suite.js';
import { reads } from './reads-suite.js';
import type { KvUnderTest, SuiteTests, TestContext } from './suite-test.js';
import { txns } from './txn-suite.js';
import { watches } from './watch-suite.js';
import { writes } from './writes-suite.js';

export type { KvUnderTest };

/** Tests to be run in order; each rejects when it fails. */
export interface Suite {
  readonly name: string;
  readonly tests: readonly { readonly name: string; run(): Promise<void> }[];
}

/** Adds a test to a test runner: `it` of vitest, `test` of `node:test`. */
export type Register = (name: string, run: () => Promise<void>) => void;

/**
 * The conformance tests for any implementation of `Kv`.
 *
 * All but the closing tests share one store, each in a namespace of its own; the last one closes it. They must run in
 * order and, since some look at the store's revision, with nobody else writing to it.
 *
 * @param makeKv opens a fresh store; called for the shared one and for each test that closes its own
 * @param register told of each test, in order
 */
export function kvSuite(name: string, makeKv: () => Promise<KvUnderTest>, register?: Register): Suite {
  let shared: Promise<KvUnderTest> | undefined;
  const tests: { name: string; run(): Promise<void> }[] = [];
  const groups: SuiteTests[] = [writes, reads, txns, watches, leases, expiry, encodings, badInput, closing];
  for (const [title, body] of groups.flatMap((group) => Object.entries(group))) {
    const prefix = `suite/${tests.length}/`;
    const run = async (): Promise<void> => {
      const { kv: root } = await (shared ??= makeKv());
      const context: TestContext = { root, prefix, kv: root.namespace(prefix), open: makeKv };
      await body(context);
    };
    tests.push({ name: `${name}: ${title}`, run });
  }
  tests.push({
    name: `${name}: the shared store closes`,
    run: async () => {
      await (await shared)?.close();
    },
  });
  for (const test of tests) register?.(test.name, () => test.run());
  return { name, tests };
}
