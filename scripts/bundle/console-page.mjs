// Bundles the console's browser code into a module of strings. The page then needs no files at run time, so it also
// works from an application's own bundle.
import fs from 'node:fs';
import { createRequire, isBuiltin } from 'node:module';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { filledIn, generate } from './generate.mjs';
import { licenseComments } from './licenses.mjs';

const folder = fileURLToPath(new URL('../../packages/console', import.meta.url));
const assetsModule = path.join(folder, 'build', 'http', 'assets.js');

/** @param {string[]} parts */
const readText = (...parts) => fs.readFileSync(path.join(...parts), 'utf8');

/** @param {string} name */
const libraryFolder = (name) =>
  path.dirname(createRequire(path.join(folder, 'package.json')).resolve(`${name}/package.json`));

/** The recipes' reader and writer of configuration files, for the browser. They use none of their Node imports. */
async function formatsFile() {
  const recipes = path.join(folder, '..', 'recipes');
  /** @type {import('rolldown').InputOptions} */
  const input = {
    input: path.join(recipes, 'build', 'config', 'formats', 'config-file.js'),
    platform: 'browser',
    resolve: { conditionNames: ['@coterie/modules', 'browser', 'import', 'default'] },
    treeshake: { moduleSideEffects: false },
    shimMissingExports: true,
    onLog: (level, log, handle) => (log.code === 'SHIMMED_EXPORT' ? undefined : handle(level, log)),
    plugins: [
      {
        name: 'without-node',
        resolveId: (id) => (isBuiltin(id) ? '\0empty' : null),
        load: (id) => (id === '\0empty' ? 'export {}' : null),
      },
    ],
  };
  const output = await generate(input, { format: 'esm', minify: true, codeSplitting: false });
  return licenseComments(output[0]) + output[0].code;
}

/** The files of the page, by name. @returns {Promise<Record<string, string>>} */
async function pageFiles() {
  const ui = path.join(folder, 'ui');
  const output = await generate(
    { input: path.join(ui, 'main.tsx'), platform: 'browser', tsconfig: path.join(ui, 'tsconfig.json') },
    { format: 'esm', minify: true },
  );
  const styles = ['base', 'layout', 'views'].map((name) => readText(ui, 'styles', `${name}.css`));
  return {
    'index.html': readText(ui, 'index.html'),
    'console.svg': readText(ui, 'console.svg'),
    'console.js': licenseComments(output[0]) + output[0].code,
    'console-formats.js': await formatsFile(),
    'console.css': [readText(libraryFolder('uplot'), 'dist', 'uPlot.min.css'), ...styles].join('\n'),
  };
}

/** Replaces the console's empty `assets` module. */
export const consolePage = filledIn(assetsModule, 'assets', pageFiles);
