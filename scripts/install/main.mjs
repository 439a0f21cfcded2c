// `npm run outside`: what a stranger does. Installs the committed state into empty folders outside the checkout, once
// from the git URL and once from the release tarball, and runs the README's quick start and three processes there, with
// this Node and its npm and with the newest ones. Needs the registry. A git install builds for minutes, so `--quick`
// does it only with the newest ones, and tries the integrations only with the tarball.
// It also installs each stand-alone package alone (`--quick`: with the newest ones). `--packages` does only that.
// "The newest" are fixed versions, unless `--newest` is given: see versions.mjs.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { releasePackages } from '../release/packages.mjs';
import { releaseTarball } from '../release/tarball.mjs';
import { bundled } from './bundled.mjs';
import { customTransport } from './custom-transport.mjs';
import { entryPoints, loadedCode } from './entry-points.mjs';
import { Folder, root, thisRuntime, tsc } from './folder.mjs';
import { inJest, inNode, libraries } from './integrations.mjs';
import { nestApplication } from './nest.mjs';
import { inNext, underYarn } from './other-tools.mjs';
import { gitFlags, readmeFragments, readmeProgram, readmePrograms } from './readme.mjs';
import { standAlone } from './stand-alone.mjs';
import { testRunners } from './test-runners.mjs';
import { threeProcesses } from './three-processes.mjs';
import { compatible, latest, recentVersion, takesNewest } from './versions.mjs';
import { standAlonePackages } from './workspace.mjs';

/** Declarations stand on their own: strict, every declaration file checked, with nothing else installed. */
async function compile(/** @type {Folder} */ folder) {
  const programs = await Promise.all(readmePrograms.map(({ name }) => readmeProgram(name)));
  const files = [...programs, ...readmeFragments()].map((program, i) => {
    folder.write(`readme-${i}.mts`, program);
    return `readme-${i}.mts`;
  });
  const strict = ['--noEmit', '--strict', '--skipLibCheck', 'false', '--target', 'es2022', '--types', 'node'];
  folder.run(process.execPath, tsc, ...strict, '--module', 'nodenext', ...files);
  folder.run(process.execPath, tsc, ...strict, '--module', 'esnext', '--moduleResolution', 'bundler', ...files);
}

/**
 * The newest Node and npm, as npm brings them, or undefined where there is no such Node for this platform.
 *
 * @param {Folder} folder
 * @returns {import('./folder.mjs').Runtime | undefined}
 */
function newestRuntime(folder) {
  const platform = process.platform === 'win32' ? 'win' : process.platform;
  const name = `node-${platform}-${process.arch}`;
  const specs = [`${name}@${recentVersion('node')}`, `npm@${recentVersion('npm')}`];
  try {
    folder.npm('install', '--no-audit', '--no-fund', '--no-save', ...specs);
  } catch (error) {
    console.log(`NOTE: no newer Node for ${platform}-${process.arch}: ${String(error).split('\n')[0]}`);
    return undefined;
  }
  const modules = path.join(folder.path, 'node_modules');
  return {
    node: path.join(modules, name, 'bin', process.platform === 'win32' ? 'node.exe' : 'node'),
    npmProgram: path.join(modules, 'npm', 'bin', 'npm-cli.js'),
  };
}

const recentTypes = `@types/node@${recentVersion('@types/node')}`;

/** The worker's file must be part of the installed package. */
const threadProgram = `import { openPeer } from 'coterie';
const peer = await openPeer({ name: 'a', dataDir: 'data', cluster: { id: 'example', solo: true }, thread: true });
console.log((await peer.put('k', 'v')).ok && peer.status().thread);
await peer.close();
`;

/** The installed copy has the targets of its README's links, and packs again. @param {Folder} folder */
function repack(folder) {
  const installed = path.join(folder.path, 'node_modules', 'coterie');
  const [{ files }] = Object.values(JSON.parse(folder.npm('pack', '--json', '--silent', installed)));
  const packed = files.map((/** @type {{ path: string }} */ file) => file.path);
  const links = fs.readFileSync(path.join(installed, 'README.md'), 'utf8').match(/(?<=\]\()[^):#]+(?=[)#])/g) ?? [];
  for (const file of ['dist/index.js', ...links]) assert.ok(packed.includes(file), `the package lacks ${file}`);
  return `npm pack of the installed copy has ${packed.length} files, with the README's ${links.length} link targets`;
}

/** @param {string} how @param {Folder} folder */
function reporter(how, folder) {
  const versions = `Node ${folder.run(folder.runtime.node, '--version').trim()}, npm ${folder.npm('--version').trim()}`;
  return (/** @type {string} */ what) => console.log(`${how}, ${versions}: ${what}`);
}

/** @param {string} how @param {Folder} folder @param {string[]} specs */
async function installAndCompile(how, folder, specs) {
  const say = reporter(how, folder);
  await folder.npmInBackground('install', '--no-audit', '--no-fund', ...specs);
  say(repack(folder));
  for (const types of [recentTypes, ...compatible('@types/node')]) {
    folder.npm('install', '--no-audit', '--no-fund', '--save-dev', types);
    await compile(folder);
    say(`its types compile with ${types}`);
  }
  return folder;
}

/** @param {string} how @param {Folder} folder */
async function runPrograms(how, folder) {
  const { node } = folder.runtime;
  const say = reporter(how, folder);
  for (const { name, prints } of readmePrograms) {
    folder.write(`${name}.mjs`, await readmeProgram(name));
    const printed = folder.run(node, `${name}.mjs`);
    if (!printed.startsWith(prints)) throw new Error(`${name}.mjs printed ${JSON.stringify(printed)}`);
  }
  say("the README's programs run");
  fs.rmSync(path.join(folder.path, 'data'), { recursive: true, force: true });
  folder.write('thread.mjs', threadProgram);
  folder.prints('thread.mjs', 'true\n');
  say("the engine's thread runs");
  fs.rmSync(path.join(folder.path, 'data'), { recursive: true, force: true });
  say(await threeProcesses(folder, node));
  say(customTransport(folder));
}

/** @param {string} how @param {Folder} folder */
function tryIntegrations(how, folder) {
  console.log(`${how}: ${entryPoints(folder)}`);
  folder.npm('install', '--no-audit', '--no-fund', '--no-save', ...libraries);
  for (const check of [loadedCode, inNode, inJest]) console.log(`${how}: ${check(folder)}`);
}

/** @param {Folder} folder an empty one @param {string} tarball */
function inNewestNest(folder, tarball) {
  const nest = ['common', 'core', 'platform-express', 'terminus', 'throttler'].map((name) => `@nestjs/${name}`);
  const others = compatible('reflect-metadata', 'rxjs', 'typescript', '@types/node');
  folder.npm('install', '--no-audit', '--no-fund', tarball, ...latest(...nest), ...others);
  assert.equal(nestApplication(folder, 'module'), 'WithOptions\nWithFactory\n');
  return 'an application on the newest Nest compiles and runs';
}

/** Whether `npm ci` takes what the lock file has from git, with a line in `.npmrc`. @param {Folder} folder */
function installLocked(folder) {
  folder.write('.npmrc', `${gitFlags().join('\n').replaceAll('--', '')}\n`);
  // It was built once; here it only has to be fetched.
  folder.npm('ci', '--no-audit', '--no-fund', '--ignore-scripts');
  console.log('git URL: npm ci takes it too');
}

/** @type {Folder[]} */
const folders = [];
const folderFor = (/** @type {import('./folder.mjs').Runtime} */ runtime) => {
  const folder = new Folder(runtime);
  folders.push(folder);
  return folder;
};
const quick = process.argv.includes('--quick');

/** @param {import('./folder.mjs').Runtime[]} runtimes */
async function tryPackages(runtimes) {
  const started = Date.now();
  const release = folderFor(thisRuntime).path;
  releasePackages(release);
  for (const runtime of quick ? runtimes.slice(-1) : runtimes)
    for (const each of standAlonePackages())
      console.log(`stand-alone: ${await standAlone(folderFor(runtime), each, release)}`);
  console.log(`stand-alone: checked in ${((Date.now() - started) / 1000).toFixed(0)} s`);
}

/** @param {import('./folder.mjs').Runtime[]} runtimes */
async function installFromGit(runtimes) {
  const specs = [...gitFlags(), `git+${pathToFileURL(root).href.replace(/\/$/, '')}`];
  const installed = [];
  for (const runtime of runtimes) installed.push(await installAndCompile('git URL', folderFor(runtime), specs));
  return installed;
}

/** @param {import('./folder.mjs').Runtime[]} runtimes */
async function installFromTarball(runtimes) {
  const tarball = releaseTarball(folderFor(thisRuntime).path);
  const installed = [];
  for (const runtime of runtimes) installed.push(await installAndCompile('tarball', folderFor(runtime), [tarball]));
  return { tarball, installed };
}

/** @param {import('./folder.mjs').Runtime[]} runtimes */
async function tryCoterie(runtimes) {
  // Each keeps about one core busy. The programs have real timers, so they run afterwards.
  const [ofGit, ofTarball] = [installFromGit(quick ? runtimes.slice(-1) : runtimes), installFromTarball(runtimes)];
  await Promise.allSettled([ofGit, ofTarball]);
  const { tarball, installed } = await ofTarball;
  for (const fromGit of await ofGit) {
    await runPrograms('git URL', fromGit);
    if (fromGit.runtime === runtimes.at(-1) && !quick) tryIntegrations('git URL', fromGit);
    installLocked(fromGit);
  }
  for (const fromTarball of installed) {
    const { runtime } = fromTarball;
    await runPrograms('tarball', fromTarball);
    if (runtime === runtimes.at(-1)) {
      tryIntegrations('tarball', fromTarball);
      // Vitest 5 refuses the types of Node 20.
      const runners = [`jest@${recentVersion('jest')}`, ...latest('vitest')];
      fromTarball.npm('install', '--no-audit', '--no-fund', '--save-dev', recentTypes, ...runners);
      console.log(`tarball: ${testRunners(fromTarball, runtime.node)}`);
    }
    console.log(`tarball: ${bundled(fromTarball)}`);
  }
  if (takesNewest) console.log(`tarball: ${inNewestNest(folderFor(runtimes.at(-1) ?? thisRuntime), tarball)}`);
  for (const check of quick ? [] : [underYarn, inNext])
    console.log(`tarball: ${check(folderFor(thisRuntime), tarball)}`);
}

try {
  const newest = newestRuntime(folderFor(thisRuntime));
  const runtimes = newest === undefined ? [thisRuntime] : [thisRuntime, newest];
  await tryPackages(runtimes);
  if (!process.argv.includes('--packages')) await tryCoterie(runtimes);
} finally {
  for (const folder of folders) folder.remove();
}
