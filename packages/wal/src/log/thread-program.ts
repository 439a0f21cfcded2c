/**
 * The source text of the log's thread. `scripts/bundle` inserts it, so that no second file is needed, and an
 * application can itself be bundled or moved. Undefined in unbundled modules, where the thread's file is next to them.
 */
export const threadProgram: string | undefined = undefined;
