// `node --conditions=@coterie/modules mutant-world.mjs NAME SEED [sound]`: runs one seed in the world of a mutant and
// prints what went wrong first, if anything did. The mutant is in it, unless it is to be `sound`.
import { register } from 'node:module';
import { changesOf } from './broken-export.mjs';
import { mutants } from './mutants.mjs';

const [name, seed, sound] = process.argv.slice(2);
const mutant = mutants.find((each) => each.name === name);
if (mutant === undefined) throw new Error(`there is no mutant '${name}'`);

if (sound === undefined) {
  const changed = changesOf(mutant).map(({ place: [file, path] }, i) => {
    const url = new URL(`../../packages/${file.replace('/', '/build/')}.js`, import.meta.url).href;
    const here = (/** @type {string} */ module) => new URL(module, import.meta.url).href;
    // With a query it is another module to Node: the one on disk, which the broken one stands on.
    const source = `
      import * as original from '${url}?original';
      import { brokenExport, changesOf } from '${here('broken-export.mjs')}';
      import { mutants } from '${here('mutants.mjs')}';
      export * from '${url}?original';
      const broken = brokenExport(changesOf(mutants.find(({ name }) => name === '${name}'))[${i}], original);
      export { broken as ${path.split('.')[0]} };`;
    return [url, source];
  });
  register('./module-hooks.mjs', import.meta.url, { data: Object.fromEntries(changed) });
}

/** What a broken stack throws where nobody waits is a finding like any other. @type {string | undefined} */
let stray;
process.on('unhandledRejection', (error) => (stray ??= `unhandled: ${error}`));

/** Short and with busy clients: most of what a mutant breaks shows soon or not at all. Leases where they matter. */
const short = { simulatedMs: 20_000, paceMs: 50, leaseClients: 0, heldMs: 0 };
const { runSeed } = await import('../../packages/simulator/build/index.js');
/** @type {string | undefined} */
let problem;
try {
  problem = (await runSeed(Number(seed), { ...short, ...mutant.world })).problems[0];
} catch (error) {
  // A mutant may break the world itself.
  problem = `thrown: ${error}`;
}
// Timers of a world that was left in the middle must not keep the process.
process.stdout.write(problem ?? stray ?? '', () => process.exit());
