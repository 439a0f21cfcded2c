/** Tests for any test runner or a plain loop. Each does its own setup and throws on failure. */
export interface Suite {
  readonly name: string;
  readonly tests: readonly { readonly name: string; run(): Promise<void> }[];
  /**
   * The tests that were skipped so far, because the implementation lacks something they need. Runners whose test
   * context has `skip`, such as node:test and Vitest, also report them as skipped.
   */
  readonly skipped: readonly { readonly name: string; readonly reason: string }[];
}

/** Registers a test: a test runner's `test(name, run)`. */
export type Register = (name: string, run: () => Promise<void>) => void;

/** Thrown by a test that the implementation does not support. It neither passes nor fails. */
export class Skipped extends Error {}

/** @throws Skipped unless the requirement is met */
export function needs(holds: boolean, reason: string): void {
  if (!holds) throw new Skipped(reason);
}

/** @param prefix prepended to the names of the registered tests */
export function suiteOf<Case>(
  name: string,
  cases: readonly (readonly [name: string, body: Case])[],
  run: (body: Case) => Promise<void>,
  register: Register | undefined,
  prefix = `${name}: `,
): Suite {
  const skipped: { readonly name: string; readonly reason: string }[] = [];
  const tests = cases.map(([title, body]) => ({
    name: title,
    // No named parameters, because some runners would treat the first as a `done` callback.
    run: async (...given: unknown[]): Promise<void> => {
      try {
        await run(body);
      } catch (error) {
        if (!(error instanceof Skipped)) throw error;
        skipped.push({ name: title, reason: error.message });
        skipInRunner(given[0], error.message);
      }
    },
  }));
  for (const test of tests) register?.(prefix + test.name, test.run);
  return { name, tests, skipped };
}

/** Most runners pass a test its context. Its `skip` may throw an error that only the runner understands. */
function skipInRunner(context: unknown, reason: string): void {
  if ((typeof context !== 'object' && typeof context !== 'function') || context === null) return;
  const { skip } = context as { readonly skip?: unknown };
  if (typeof skip === 'function') skip.call(context, reason);
}
