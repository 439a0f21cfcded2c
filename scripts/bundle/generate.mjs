import { fileURLToPath } from 'node:url';
import { rolldown } from 'rolldown';

/** The checkout. Comments in a bundle name modules relative to `cwd`. */
export const root = fileURLToPath(new URL('../..', import.meta.url));

/**
 * Bundles in memory.
 *
 * @param {import('rolldown').InputOptions} input
 * @param {import('rolldown').OutputOptions} options
 */
export async function generate(input, options) {
  const bundle = await rolldown({ ...input, cwd: root });
  const { output } = await bundle.generate(options);
  await bundle.close();
  return output;
}

/**
 * A plugin that replaces a placeholder module by one that exports a value made at build time.
 *
 * @param {string} file the placeholder
 * @param {string} name its export
 * @param {() => Promise<unknown>} make
 */
export const filledIn = (file, name, make) => ({
  name: `fill-in-${name}`,
  /** @param {string} id */
  async load(id) {
    return id === file
      ? { code: `export const ${name} = ${JSON.stringify(await make())};`, map: { mappings: '' } }
      : null;
  },
});
