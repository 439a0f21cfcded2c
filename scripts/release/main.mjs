// `npm run release`: checks the tree, builds and lints the tarballs, and prints the command that publishes `coterie`.
// `--draft` builds them although the tree is not ready, to try them out.
import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { publicPackages } from '../install/workspace.mjs';
import { releasePackages } from './packages.mjs';
import { releaseTarball } from './tarball.mjs';

const { values } = parseArgs({ options: { draft: { type: 'boolean' } } });
const read = (/** @type {string} */ file) => fs.readFileSync(file, 'utf8');
const { version, repository } = JSON.parse(read('package.json'));
const faults = [];

const changes = execFileSync('git', ['status', '--porcelain'], { encoding: 'utf8' });
if (changes !== '') faults.push(`The tree has uncommitted changes:\n${changes.trimEnd()}`);
const [, heading, notes = ''] = /^## (.*)\n((?:(?!## ).*\n)*)/m.exec(read('CHANGELOG.md')) ?? [];
if (heading !== version) faults.push(`The first section of CHANGELOG.md is "${heading}". It must be "${version}".`);
if (notes.trim() === '') faults.push('The first section of CHANGELOG.md is empty.');
for (const file of publicPackages().map(({ dir }) => path.relative('.', path.join(dir, 'package.json'))))
  if (JSON.parse(read(file)).version !== version) faults.push(`${file} does not have the version ${version}.`);
for (const fault of faults) console.error(fault);
if (faults.length > 0 && !values.draft) process.exit(1);

// A draft has its own folder, so that it cannot replace a checked tarball.
const folder = path.resolve('build', values.draft ? 'draft' : 'release');
fs.rmSync(folder, { recursive: true, force: true });
fs.mkdirSync(folder, { recursive: true });
const tarball = releaseTarball(folder);
const packages = releasePackages(folder);
/** @param {string[]} linter */
function lint(...linter) {
  if (spawnSync(process.execPath, linter, { stdio: 'inherit' }).status === 0) return;
  fs.rmSync(folder, { recursive: true });
  process.exit(1);
}
lint('node_modules/publint/src/cli.js', 'run', tarball, '--strict');
// The engine's worker is a program that a peer starts. Nothing imports it.
const excluded = ['--exclude-entrypoints', 'engine-worker'];
lint('node_modules/@arethetypeswrong/cli/dist/index.js', tarball, '-f', 'table-flipped', ...excluded);
if (!repository) console.error("package.json has no repository, so the README's links will not work on npm's website.");
console.log(`Built ${packages.length} tarballs of @coterie packages in ${folder}. Distribute them together, as files.`);
const command = values.draft ? 'Install this draft with:\n\n  npm install' : 'Publish it with:\n\n  npm publish';
console.log(`Built coterie ${version}. ${command} "${tarball}"`);
