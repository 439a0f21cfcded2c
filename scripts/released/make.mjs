// `node scripts/released/make.mjs COMMIT [VERSION]`: creates the fixtures with which the tests check that a release's
// data, exports and protocols still work. It builds the commit in a temporary folder, with this checkout's third-party
// packages if the lock files are equal, and writes to
// packages/coterie/test/released/COMMIT/:
//
// - `build.br`: the packages as they run
// - `data.br`: data directories and backups that they wrote, with what they read of them
// - `documented.txt`: the names that it promises, as `import path: name`
// - `manifest.json`: the commit, its version and its feature level
//
// With `--build-only`, it repacks `build.br` and keeps the other files. With `--check`, it writes nothing, and fails if
// `build.br` differs from the commit's build.
import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { filesBelow, pack, unpack } from '@coterie/test-support/archive';
import { exportedNames, packagesIn } from '@coterie/test-support/exported-names';
import { checkout, fixture, linkDependencies } from '../../packages/coterie/test/released/released-build.mjs';
import { buildFiles } from './build-files.mjs';
import { publicNames } from './public-names.mjs';

/** @param {string[]} args */
const git = (...args) => execFileSync('git', ['-C', checkout, ...args], { encoding: 'utf8' }).trim();

/** @param {string} commit @param {string} folder a clone of it, built there */
function build(commit, folder) {
  git('clone', '--quiet', '--shared', '--no-checkout', checkout, folder);
  git('-C', folder, 'checkout', '--quiet', commit);
  const lockFile = (/** @type {string} */ root) => fs.readFileSync(path.join(root, 'package-lock.json'), 'utf8');
  // An install through these links would replace the packages of this checkout.
  if (lockFile(folder) === lockFile(checkout))
    linkModules(path.join(checkout, 'node_modules'), path.join(folder, 'node_modules'));
  execFileSync(process.execPath, ['scripts/run.mjs', 'build'], { cwd: folder, stdio: 'inherit' });
}

/**
 * What is ours is linked by a relative path, and so is the one of the clone.
 * @param {string} from
 * @param {string} to
 */
function linkModules(from, to) {
  fs.mkdirSync(to, { recursive: true });
  for (const name of fs.readdirSync(from)) {
    // What one checkout remembers of its own builds.
    if (['.cache', '.vite'].includes(name)) continue;
    const file = path.join(from, name);
    if (name === '@coterie') linkModules(file, path.join(to, name));
    else fs.symlinkSync(fs.lstatSync(file).isSymbolicLink() ? fs.readlinkSync(file) : file, path.join(to, name));
  }
}

/**
 * Writes the data on the build that was packed, so that this is tried too.
 *
 * @param {string} folder
 * @param {number} level its newest feature level
 * @param {string} version
 */
function writeData(folder, level, version) {
  const states = ['recipe', 'feature', 'queue', 'machine'].map((name) => `${name}-state.mjs`);
  for (const program of ['write-data.mjs', 'content.mjs', ...states])
    fs.copyFileSync(path.join(checkout, 'packages/coterie/test/released', program), path.join(folder, program));
  const data = path.join(folder, 'data');
  const newer = [
    ...(level >= 6 ? ['grown'] : []),
    ...(level >= 7 ? ['queues'] : []),
    ...(level >= 8 ? ['machine'] : []),
    ...(level >= 9 ? ['paged'] : []),
    ...(version.localeCompare('0.7.0', 'en', { numeric: true }) >= 0 ? ['results'] : []),
  ];
  for (const kind of ['store', 'solo', 'killed', 'cluster', 'recipes', ...newer]) {
    const { status, signal } = spawnSync(process.execPath, ['write-data.mjs', kind, data], {
      cwd: folder,
      stdio: 'inherit',
    });
    const killed = kind !== 'store' && kind !== 'solo';
    if (killed ? signal !== 'SIGKILL' : status !== 0) throw new Error(`${kind}: it ended with ${signal ?? status}`);
  }
  return data;
}

/**
 * Compares the files and not the archives, whose bytes depend on the version of Brotli.
 *
 * @param {string} release
 * @param {Map<string, Buffer>} built
 * @param {string} folder to unpack into
 */
function checkStored(release, built, folder) {
  unpack(fixture(release, 'build.br'), folder);
  const stored = filesBelow(folder);
  const differences = [...new Set([...stored.keys(), ...built.keys()])].flatMap((file) => {
    const [ofStored, ofBuilt] = [stored.get(file), built.get(file)];
    if (ofStored === undefined) return `not stored: ${file}`;
    if (ofBuilt === undefined) return `not built: ${file}`;
    return ofStored.equals(ofBuilt) ? [] : `differs: ${file}`;
  });
  for (const line of differences) console.log(line);
  console.log(`${release}: ${stored.size} stored files, ${differences.length} differences from the commit's build`);
  if (differences.length > 0) process.exitCode = 1;
}

/**
 * @param {string} given
 * @param {string | undefined} name its version, if package.json has another
 * @param {{ 'build-only'?: boolean, check?: boolean }} flags
 */
async function make(given, name, flags) {
  const commit = git('rev-parse', '--verify', `${given}^{commit}`);
  const release = commit.slice(0, 7);
  if (flags.check && !fs.existsSync(fixture(release, 'build.br'))) throw new Error(`${release} has no stored build`);
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-release-'));
  try {
    const source = path.join(folder, 'source');
    build(commit, source);
    const modules = path.join(source, 'node_modules');
    const files = new Map();
    for (const name of packagesIn(modules)) {
      for (const [file, content] of buildFiles(path.join(modules, name))) files.set(`${name}/${file}`, content);
    }
    if (flags.check) return checkStored(release, files, path.join(folder, 'stored'));
    if (flags['build-only']) return fs.writeFileSync(fixture(release, 'build.br'), pack(files));
    const installed = path.join(folder, 'installed');
    for (const [file, content] of files) {
      fs.mkdirSync(path.dirname(path.join(installed, 'node_modules', file)), { recursive: true });
      fs.writeFileSync(path.join(installed, 'node_modules', file), content);
    }
    linkDependencies(installed);
    const mvcc = pathToFileURL(path.join(installed, 'node_modules/@coterie/mvcc/dist/index.js'));
    const { newestFeatureLevel } = await import(mvcc.href);
    const { version } = JSON.parse(fs.readFileSync(path.join(source, 'package.json'), 'utf8'));
    const committed = git('show', '-s', '--format=%cI', commit);
    const manifest = { commit, version: name ?? version, committed, newestFeatureLevel };
    const data = filesBelow(writeData(installed, newestFeatureLevel, manifest.version));

    fs.mkdirSync(fixture(release, ''), { recursive: true });
    fs.writeFileSync(fixture(release, 'build.br'), pack(files));
    fs.writeFileSync(fixture(release, 'data.br'), pack(data));
    fs.writeFileSync(fixture(release, 'documented.txt'), `${publicNames(exportedNames(modules)).join('\n')}\n`);
    fs.writeFileSync(fixture(release, 'manifest.json'), `${JSON.stringify(manifest, null, 2)}\n`);
    const bytes = [...filesBelow(fixture(release, '')).values()].reduce((sum, { length }) => sum + length, 0);
    console.log(`packages/coterie/test/released/${release}: ${Math.round(bytes / 1024)} KiB`);
  } finally {
    fs.rmSync(folder, { recursive: true, force: true });
  }
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { 'build-only': { type: 'boolean' }, check: { type: 'boolean' } },
});
const [commit, version, ...rest] = positionals;
if (commit === undefined || rest.length > 0 || (values.check && values['build-only'])) {
  console.error('usage: node scripts/released/make.mjs COMMIT [VERSION] [--build-only | --check]');
  process.exitCode = 2;
} else await make(commit, version, values);
