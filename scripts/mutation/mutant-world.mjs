// The program of a `WorldProcess`: `mutant-world.mjs BUNDLE [MUTANT]`. It answers each seed with its first problem.
import { pathToFileURL } from 'node:url';
import { brokenExport, changesOf } from './broken-export.mjs';
import { mutants } from './mutants.mjs';

const [bundle = '', name] = process.argv.slice(2);
const changes = mutants.filter((mutant) => mutant.name === name).flatMap(changesOf);

/** @param {string} file @param {string} exported @param {Record<string, unknown>} original the module's exports */
function mutate(file, exported, original) {
  const change = changes.find(({ place }) => place[0] === file && place[1].split('.')[0] === exported);
  return change === undefined ? original[exported] : brokenExport(change, original);
}
Object.assign(globalThis, { mutate });

/** @type {Pick<typeof import('../../packages/simulator/build/index.js'), 'runSeed'>} */
const { runSeed } = await import(pathToFileURL(bundle).href);

/** An unhandled rejection is a finding like any other. @type {string | undefined} */
let stray;
process.on('unhandledRejection', (error) => (stray ??= `unhandled: ${error}`));

/** Short and with busy clients: most of what a mutant breaks shows soon or not at all. Leases where they matter. */
const short = { simulatedMs: 20_000, paceMs: 50, leaseClients: 0, heldMs: 0 };

process.on('message', async (/** @type {Pick<import('./mutants.mjs').Mutant, 'seed' | 'world'>} */ { seed, world }) => {
  const problem = await runSeed(seed, { ...short, ...world }).then(
    ({ problems }) => problems[0],
    // A mutant may break the world itself.
    (error) => `thrown: ${error}`,
  );
  process.send?.(problem ?? stray ?? '');
});
process.on('disconnect', () => process.exit());
process.send?.('ready');
