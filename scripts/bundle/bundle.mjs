// One file an entry instead of one a module, with source maps and types: what applications load and what is published.
// Code that several entries of a package need stands once, in a file of its own, so that they share its state.
// Node.js and bundlers load the ES modules, also for `require`. The `.cjs` files are for jest, which by default cannot.
import fs from 'node:fs';
import path from 'node:path';
import { rolldown } from 'rolldown';
import { rollup } from 'rollup';
import { dts } from 'rollup-plugin-dts';
import { consolePage } from './console-page.mjs';
import { filledIn, generate, root } from './generate.mjs';
import { licenseComments } from './licenses.mjs';

/**
 * @typedef {object} Order
 * @property {readonly string[]} from folders of packages, whose `build` has their modules as they are compiled
 * @property {string} to the folder that is written, and emptied before
 * @property {readonly string[]} entries as `testing/index`, each looked for in the folders by their order
 * @property {readonly string[]} typed those of them that have types
 * @property {readonly string[]} commonJs those of them that are also written as CommonJS
 * @property {boolean} whole the other packages of this workspace are part of it
 */

/** @param {string} id */
const isBare = (id) => !id.startsWith('.') && !path.isAbsolute(id);

/**
 * The compiled module of `@coterie/raft/testing` without its ending, by the exports of that package.
 *
 * @param {string} id
 */
function packageModule(id) {
  const [, name, rest] = /^@coterie\/([^/]+)(?:\/(.+))?$/.exec(id) ?? [];
  if (name === undefined) return undefined;
  const folder = path.join(root, 'packages', name);
  const { exports } = JSON.parse(fs.readFileSync(path.join(folder, 'package.json'), 'utf8'));
  const compiled = exports[rest === undefined ? '.' : `./${rest}`]?.['@coterie/modules'];
  if (typeof compiled !== 'string') throw new Error(`${id} has no compiled module in the exports of its package`);
  return path.join(folder, compiled.replace(/\.js$/, ''));
}

/**
 * Finds the modules of the other packages, or leaves them where they are.
 *
 * @param {boolean} whole
 * @param {'.js' | '.d.ts'} ending
 */
const packages = (whole, ending) => ({
  name: 'packages-of-the-workspace',
  /** @param {string} id */
  resolveId(id) {
    if (!isBare(id)) return null;
    const found = whole ? packageModule(id) : undefined;
    if (found === undefined) return { id, external: true };
    return `${found}${ending}`;
  },
});

/** So that the map of a bundle leads to the sources, not to what was compiled of them. */
const compiledMaps = () => ({
  name: 'compiled-maps',
  /** @param {string} id */
  load(id) {
    if (!fs.existsSync(`${id}.map`)) return null;
    return { code: fs.readFileSync(id, 'utf8'), map: fs.readFileSync(`${id}.map`, 'utf8') };
  },
});

/** The output format of a thread's program. @type {import('rolldown').OutputOptions} */
const oneScript = { format: 'cjs', codeSplitting: false, comments: false };

const threadProgramFile = path.join(root, 'packages/wal/build/log/thread-program.js');

/** Puts the program of the log's thread, all in one text, where the module of that name has none. */
const threadProgram = filledIn(threadProgramFile, 'threadProgram', async () => {
  const input = path.join(path.dirname(threadProgramFile), 'wal-thread.js');
  const [{ code }] = await generate({ input, platform: 'node', plugins: [packages(true, '.js')] }, oneScript);
  return code;
});

const engineTextFile = path.join(root, 'packages/peer/build/thread/program/engine-text.js');
/** The libraries in the text of the engine's worker. Their licenses go with it. */
const engineLibraries = ['ws', 'msgpackr', 'sorted-btree'];

/** Resolves the imports of the engine's worker as a bundler of an application would. */
const engineImports = () => ({
  name: 'engine-imports',
  /** @param {string} id */
  resolveId(id) {
    if (id === '#engines') return path.join(root, 'packages/store/build/engines/bundled.js');
    if (id === '#libraries') return path.join(root, 'packages/transport-ws/build/libraries/bundled.js');
    if (!isBare(id) || engineLibraries.includes(id)) return null;
    const found = packageModule(id);
    return found === undefined ? { id, external: true } : `${found}.js`;
  },
});

/**
 * Fills in the program of the engine's worker, for the bundles of applications. An evaluated worker resolves modules
 * from the working directory, so the program gets a `require` that starts at the bundle instead.
 */
const engineText = filledIn(engineTextFile, 'engineText', async () => {
  const [chunk] = await generate(
    {
      input: path.join(root, 'packages/peer/build/engine-worker.js'),
      platform: 'node',
      plugins: [engineImports(), threadProgram],
      checks: { pluginTimings: false },
      treeshake: { moduleSideEffects: (module) => module.includes('node_modules') },
    },
    // Names stay, for stack traces.
    { ...oneScript, dynamicImportInCjs: false, minify: { mangle: false } },
  );
  const ownRequire = "require('node:module').createRequire(require('node:worker_threads').workerData)";
  return `${licenseComments(chunk)}(function (require) {${chunk.code}\n})(${ownRequire});`;
});

/**
 * @param {readonly string[]} from
 * @param {readonly string[]} entries
 * @param {'.js' | '.d.ts'} ending
 */
function inputs(from, entries, ending) {
  const fileOf = (/** @type {string} */ entry) => {
    const places = from.map((folder) => path.join(folder, 'build', `${entry}${ending}`));
    const file = places.find((place) => fs.existsSync(place));
    if (file === undefined) throw new Error(`there is no ${places.join(' or ')}`);
    return file;
  };
  return Object.fromEntries(entries.map((entry) => [entry, fileOf(entry)]));
}

/** @param {Order} order @returns {import('rolldown').InputOptions} */
const inputOf = ({ from, entries, whole }) => ({
  input: inputs(from, entries, '.js'),
  platform: 'node',
  plugins: [packages(whole, '.js'), threadProgram, consolePage, engineText, compiledMaps()],
  // The plugins bundle whole programs, so their share of the time is no fault.
  // Modules that read `import.meta` fall back to `__filename` in CommonJS.
  checks: { pluginTimings: false, emptyImportMeta: false },
  preserveEntrySignatures: 'allow-extension',
  // As `sideEffects` of each package.json says. Else a file imports others of which it uses nothing.
  treeshake: { moduleSideEffects: false },
});

/**
 * The modules of which these entries run anything. Entries that the package lacks are ignored.
 *
 * @param {Order} order
 * @param {string[]} names
 * @returns {Promise<ReadonlySet<string>>}
 */
async function modulesOf(order, ...names) {
  const entries = names.filter((name) => order.entries.includes(name));
  if (entries.length === 0) return new Set();
  const output = await generate(inputOf({ ...order, entries }), { format: 'esm' });
  const modules = output.flatMap((file) => (file.type === 'chunk' ? Object.entries(file.modules) : []));
  return new Set(modules.flatMap(([id, { renderedLength }]) => (renderedLength > 0 ? [id] : [])));
}

/**
 * Grouping can create a cycle that the sources do not have. One file then reads a constant before it is initialized.
 *
 * @param {import('rolldown').RolldownOutput['output']} output
 */
function checkNoCycle(output) {
  const imports = new Map(output.map((file) => [file.fileName, file.type === 'chunk' ? file.imports : []]));
  /** @type {(file: string, importers: string[]) => void} */
  const visit = (file, importers) => {
    if (importers.includes(file)) throw new Error(`the bundle has an import cycle: ${[...importers, file].join(', ')}`);
    for (const next of imports.get(file) ?? []) visit(next, [...importers, file]);
    imports.delete(file);
  };
  for (const file of imports.keys()) visit(file, []);
}

/** @param {Order} order */
async function bundleCode(order) {
  const [withoutStore, ofRecipes] = await Promise.all([
    modulesOf(order, 'client', 'socket.io', 'rate-limit'),
    modulesOf(order, 'recipes'),
  ]);
  // The adapters run none of it, but modules that they share with the recipes import it.
  const recipeArguments = path.join(root, 'packages/recipes/build/kernel/arguments.js');
  const ofCommandLine = /[\\/]packages[\\/]cli[\\/]build[\\/]/;
  /** @type {import('rolldown').OutputOptions['codeSplitting']} */
  const codeSplitting = {
    // Else a module brings along all that its package exports.
    includeDependenciesRecursively: false,
    groups: [
      // What integrations share. `import 'coterie'` must not load it.
      { name: 'adapter-code', test: /[\\/]integrations[\\/]build[\\/]adapters[\\/]/, minShareCount: 2, priority: 3 },
      {
        name: 'framework-code',
        test: /[\\/]integrations[\\/]build[\\/]frameworks[\\/]/,
        minShareCount: 2,
        priority: 3,
      },
      // What the command line and a client without a replica need: they start often, and must not load a store.
      { name: 'command-line', test: ofCommandLine, tags: ['$initial'], priority: 4 },
      { name: (id) => (ofCommandLine.test(id) ? `cli-${path.parse(id).name}` : null), minShareCount: 2, priority: 3 },
      { name: 'common', test: (id) => withoutStore.has(id) || id === recipeArguments, minShareCount: 2, priority: 2 },
      { name: 'recipe-code', test: (id) => ofRecipes.has(id), minShareCount: 2, priority: 1 },
      // `coterie serve` shares these with `coterie/etcd`, `coterie/console` and `coterie/backups`. `import 'coterie'`
      // must not load them.
      { name: 'etcd-gateway', test: /[\\/]etcd-gateway[\\/]build[\\/]/, minShareCount: 2, priority: 1 },
      { name: 'web-console', test: /[\\/]packages[\\/]console[\\/]build[\\/]/, minShareCount: 2, priority: 1 },
      { name: 'backup-code', test: /[\\/]packages[\\/]backups[\\/]build[\\/]/, minShareCount: 2, priority: 1 },
      { name: 'shared', minShareCount: 2 },
    ],
  };
  /** @param {readonly string[]} entries @param {string} names @param {import('rolldown').OutputOptions} options */
  const write = async (entries, names, options) => {
    const bundle = await rolldown({ ...inputOf({ ...order, entries }), cwd: root });
    // The declarations have the docs, the source maps the sources.
    const files = { dir: order.to, comments: false, entryFileNames: names, chunkFileNames: names };
    const { output } = await bundle.write({ ...files, codeSplitting, ...options });
    await bundle.close();
    checkNoCycle(output);
  };
  await Promise.all([
    write(order.entries, '[name].js', { format: 'esm', sourcemap: true }),
    // jest's default mode has no `import()` either.
    write(order.commonJs, '[name].cjs', { format: 'cjs', strict: true, exports: 'named', dynamicImportInCjs: false }),
  ]);
}

/**
 * Since TypeScript 6, a project loads `@types/node` only if something asks for it. The first line keeps a project
 * compiling that lacks that package and does not need it.
 */
const nodeTypes = '// @ts-ignore\n/// <reference types="node" />\n';

/**
 * This needs Rollup. rolldown-plugin-dts 0.23, the last for Node 20, exports some functions and classes as types only.
 *
 * @param {Order} order
 */
async function bundleTypes({ from, to, typed, commonJs, whole }) {
  const bundle = await rollup({
    input: inputs(from, typed, '.d.ts'),
    plugins: [packages(whole, '.d.ts'), dts()],
    // Types that only stand in the signature of others have never been importable by name. A program has no types.
    onLog: (level, log, handle) =>
      /private shared type exports|empty chunk/.test(log.message) ? undefined : handle(level, log),
  });
  const { output } = await bundle.write({
    dir: to,
    format: 'esm',
    entryFileNames: '[name].d.ts',
    chunkFileNames: 'shared.d.ts',
    // Otherwise entries that only re-export are merged, and one imports the optional libraries of all the others.
    experimentalMinChunkSize: 0,
    // A user's declaration file can name an inferred type only if the compiler has seen an entry that exports it.
    banner: ({ name }) => (name === 'client' || name === 'recipes' ? "import './index.js';" : ''),
  });
  await bundle.close();
  for (const file of output)
    if (file.type === 'chunk') fs.writeFileSync(path.join(to, file.fileName), nodeTypes + file.code);
  // With `module: node16`, a CommonJS file may import only CommonJS declarations. These re-export the others, so that a
  // project with both kinds of files sees each class once.
  for (const file of output) {
    if (file.type !== 'chunk' || !file.isEntry || !commonJs.includes(file.name)) continue;
    const exported = file.exports.includes('default') ? ['*', '{ default }'] : ['*'];
    const lines = exported.map((names) => `export ${names} from './${path.basename(file.name)}.js';\n`);
    fs.writeFileSync(path.join(to, `${file.name}.d.cts`), lines.join(''));
  }
}

/** @param {Order} order */
export async function bundle(order) {
  fs.rmSync(order.to, { recursive: true, force: true });
  await Promise.all([bundleCode(order), bundleTypes(order)]);
  // npm makes a command executable when it installs it, not after a rebuild in a checkout.
  for (const entry of order.entries) {
    const file = path.join(order.to, `${entry}.js`);
    if (fs.readFileSync(file, 'utf8').startsWith('#!')) fs.chmodSync(file, 0o755);
  }
}

/**
 * What a package.json promises below `dist`: a name there is that of a module in `src`. Programs, and modules that only
 * the package itself imports, need no types.
 *
 * @param {{ exports: object, imports?: object, bin?: object }} manifest
 * @returns {Pick<Order, 'entries' | 'typed' | 'commonJs'>}
 */
export function entriesOf({ exports, imports = {}, bin = {} }) {
  /** @type {(target: string | object) => string[]} */
  const files = (target) => (typeof target === 'string' ? [target] : Object.values(target).flatMap(files));
  /** @param {string} ending @param {object[]} targets */
  const names = (ending, ...targets) => [
    ...new Set(files(targets).flatMap((file) => new RegExp(`^\\./dist/(.+)\\.${ending}$`).exec(file)?.[1] ?? [])),
  ];
  return {
    entries: names('js', exports, imports, bin),
    typed: names('js', exports),
    commonJs: names('cjs', exports, imports),
  };
}
