import path from 'node:path';
import { rolldown } from 'rolldown';
import { root } from '../bundle/generate.mjs';
import { changesOf } from './broken-export.mjs';
import { mutants } from './mutants.mjs';

const places = mutants.flatMap(changesOf).map(({ place: [file, member] }) => ({
  id: path.join(root, 'packages', `${file.replace('/', '/build/')}.js`),
  file,
  exported: member.split('.')[0],
}));

const original = '?original';

/**
 * Passes each export that a mutant can break through `globalThis.mutate`. Calls within its module see a replaced
 * method, but not a replaced function.
 *
 * @type {import('rolldown').Plugin}
 */
const mutableExports = {
  name: 'mutable-exports',
  resolveId: (id) => (id.endsWith(original) ? id : null),
  load(id) {
    if (id.endsWith(original)) return this.fs.readFile(id.slice(0, -original.length), { encoding: 'utf8' });
    const exports = places
      .filter((place) => place.id === id)
      .map(({ file, exported }) => `export const ${exported} = globalThis.mutate('${file}', '${exported}', original);`);
    if (exports.length === 0) return null;
    const source = JSON.stringify(id + original);
    return [`import * as original from ${source};`, `export * from ${source};`, ...new Set(exports)].join('\n');
  },
};

/**
 * Bundles the simulator once for all mutants. Loading its modules one by one takes longer than most seeds.
 *
 * @param {string} file inside the checkout, so that it finds the third-party packages
 */
export async function writeMutableBundle(file) {
  const bundle = await rolldown({
    input: path.join(root, 'packages/simulator/build/sim-run.js'),
    platform: 'node',
    external: (id) => !/^(\.|#|@coterie\/)/.test(id) && !path.isAbsolute(id),
    resolve: { conditionNames: ['@coterie/modules', 'node', 'import'] },
    plugins: [mutableExports],
    checks: { pluginTimings: false },
  });
  await bundle.write({ file, codeSplitting: false, comments: false });
  await bundle.close();
}
