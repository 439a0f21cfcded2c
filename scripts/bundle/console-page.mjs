// Bundles the console's browser code into a module of strings. The page then needs no files at run time, so it also
// works from an application's own bundle.
import fs from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { rolldown } from 'rolldown';

const folder = fileURLToPath(new URL('../../packages/console', import.meta.url));
const assetsModule = path.join(folder, 'build', 'http', 'assets.js');
const libraries = ['preact', 'uplot'];

/** @param {string[]} parts */
const readText = (...parts) => fs.readFileSync(path.join(...parts), 'utf8');

/** @param {string} name */
const libraryFolder = (name) =>
  path.dirname(createRequire(path.join(folder, 'package.json')).resolve(`${name}/package.json`));

/** The files of the page, by name. @returns {Promise<Record<string, string>>} */
async function pageFiles() {
  const ui = path.join(folder, 'ui');
  const bundle = await rolldown({
    input: path.join(ui, 'main.tsx'),
    platform: 'browser',
    tsconfig: path.join(ui, 'tsconfig.json'),
  });
  const { output } = await bundle.generate({ format: 'esm', minify: true });
  await bundle.close();
  const licenses = libraries.map((name) => `/*! ${name}\n${readText(libraryFolder(name), 'LICENSE')}*/\n`);
  const styles = ['base', 'layout', 'views'].map((name) => readText(ui, 'styles', `${name}.css`));
  return {
    'index.html': readText(ui, 'index.html'),
    'console.svg': readText(ui, 'console.svg'),
    'console.js': licenses.join('') + output[0].code,
    'console.css': [readText(libraryFolder('uplot'), 'dist', 'uPlot.min.css'), ...styles].join('\n'),
  };
}

/** Replaces the console's empty `assets` module. */
export const consolePage = () => ({
  name: 'console-page',
  /** @param {string} id */
  async load(id) {
    if (id !== assetsModule) return null;
    return { code: `export const assets = ${JSON.stringify(await pageFiles())};`, map: null };
  },
});
