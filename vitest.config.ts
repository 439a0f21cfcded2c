import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { workers } from './scripts/run/workers.mjs';

// Tests run from the sources: the packages of the workspace resolve through this export condition, so no build stands
// between an edit and its test. Vitest resolves test files through the ssr environment, so the condition has to be
// given twice. The bundlers' condition `module` is left out: with it, Node.js cannot load `@opentelemetry/api`.
const conditions = ['@coterie/source', 'node', 'development|production'];

const core = ['errors', 'raft', 'store', 'mvcc', 'wal', 'recipes', 'etcd-gateway', 'console'].map(
  (name) => `packages/${name}/test/**/*.test.ts`,
);
const shared = [
  ...core,
  'packages/kv/test/**/!(call-order).test.ts',
  'packages/peer/test/{autopilot,backup,data-dir,integrity,membership,metrics,network,quota,recovery,replica}/**/*.test.ts',
  'packages/peer/test/{calls,discovery,thread}/!(faked-timers|system-dns).test.ts',
  'packages/peer/test/!(options).test.ts',
  'packages/transport-ws/test/**/!(credentials|slow-link).test.ts',
  'packages/coterie/test/{shared-state,streams,surface,sweep}/*.test.ts',
  'packages/integrations/test/adapters.test.ts',
  'packages/coterie/test/monitoring/!(exporters).test.ts',
  'benchmarks/test/*.test.ts',
  'examples/test/{,chaos/}!(certificates|free-ports).test.ts',
  'packages/{cli,client,session,state-machine}/test/**/*.test.ts',
  'packages/simulator/test/**/!(sim-cli|sim-jobs).test.ts',
];
// It lowers the replicated limits for its process.
const generatedApply = 'packages/mvcc/test/generated-apply/*.test.ts';
const exhaustive = '**/*.exhaustive.test.ts';
const tidy = ['scripts/test/tidy.test.ts', 'scripts/test/readme-examples.long.test.ts'];
const all = ['{packages,examples,benchmarks}/**/test/**/*.test.ts', 'scripts/test/**/*.test.ts'];
const long = '**/*.long.test.ts';
const released = [
  'packages/coterie/test/released/{data,features,group-data,paged,queues,state-machine,stopped-by-apply}.long.test.ts',
  'packages/coterie/test/released/{old-levels,programs,upgrade,{queue,topic,session,expire}-upgrade}.long.test.ts',
  'packages/coterie/test/compare/releases.long.test.ts',
  'packages/raft/test/core/released-core.long.test.ts',
  'scripts/test/exports.long.test.ts',
];
const drill = 'packages/backups/test/drill.long.test.ts';
const slow = [long, exhaustive, ...tidy];
// The adapters need packages of their own, so only `npm run adapters` runs their tests.
const installed = ['**/node_modules/**', '**/dist/**', 'build/**', 'examples/adapters/**'];
const setupFiles = ['packages/test-support/log-warnings.ts'];
const afterOthers = { maxWorkers: 2, sequence: { groupOrder: 1 } };

const slowest = [
  /\/(sweep\/(all-cells|sample)|state-machine\/test\/generated|backups\/test\/faults|slow-members|kv-suite)\./,
  /\/(compare\/releases|released\/(data|programs|wire|upgrade)|cluster-suite|corners|kv-property|sim|pm2)\.long/,
];

/** A fresh clone has no timings, so Vitest starts small files last. A slow one would then run on alone for minutes. */
class SlowestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files);
    const projects = [...new Set(sorted.map(({ project }) => project))];
    const rank = ({ project, moduleId }: TestSpecification): number =>
      2 * projects.indexOf(project) + (slowest.some((pattern) => pattern.test(moduleId)) ? 0 : 1);
    return sorted.sort((a, b) => rank(a) - rank(b));
  }
}

export default defineConfig({
  resolve: { conditions },
  ssr: { resolve: { conditions } },
  test: {
    projects: [
      // Nothing of these outlives its test, so the next file goes on in the process that has their modules. A helper
      // module is evaluated once per process, so a hook at its top level would apply to the first file only.
      {
        extends: true,
        test: {
          name: 'shared',
          include: shared,
          exclude: [...slow, ...installed, generatedApply],
          isolate: false,
          setupFiles,
        },
      },
      { extends: true, test: { name: 'apply', include: [generatedApply] } },
      // These kill processes, mock modules and use worker threads: one process a file.
      { extends: true, test: { name: 'alone', include: all, exclude: [...slow, ...installed, ...shared], setupFiles } },
      // Searches, and tests at the limits. `npm test` has no time for them, but CI runs all of them.
      { extends: true, test: { name: 'exhaustive', include: [exhaustive], exclude: installed, isolate: false } },
      // Part of `npm run check`, where they compete with the linter.
      { extends: true, test: { name: 'tidy', include: tidy, testTimeout: 300_000 } },
      // Minutes, and not for every change.
      {
        extends: true,
        test: { name: 'long', include: [long], exclude: [...released, ...tidy, drill, ...installed], ...afterOthers },
      },
      // The long tests that CI always runs: all released data opens, and the last release can be upgraded.
      { extends: true, test: { name: 'released', include: released, ...afterOthers } },
      // Backups to a real S3 server, and the manual's restore. CI always runs it too.
      { extends: true, test: { name: 'drill', include: [drill], ...afterOthers } },
    ],
    coverage: {
      provider: 'v8',
      include: ['packages/*/src/**/*.ts'],
      exclude: ['packages/simulator/**', '**/testing/**'],
      reporter: ['html', 'json', 'json-summary'],
      reportOnFailure: true,
    },
    // Without it, each project of each run transforms the same sources again.
    experimental: { fsModuleCache: true },
    sequence: { sequencer: SlowestFirst },
    pool: 'forks',
    // On two cores, the third worker uses the time in which the others wait for timers and disks.
    maxWorkers: Math.max(3, workers),
    // Hang margins, not performance claims.
    testTimeout: 60_000,
    hookTimeout: 60_000,
    teardownTimeout: 20_000,
    globals: false,
  },
});
