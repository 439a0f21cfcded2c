// Each stand-alone package of a release in an empty project, installed and used as its README says.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import { root } from './folder.mjs';
import { freePorts } from './free-ports.mjs';
import { pinned } from './versions.mjs';
import { installedByReadme, withDependencies } from './workspace.mjs';

/** @typedef {import('./folder.mjs').Folder} Folder */
/** @typedef {import('./workspace.mjs').Package} Package */

const nativeTsc = path.join(root, 'node_modules/typescript-native/bin/tsc');
const read = (/** @type {string[]} */ ...parts) => fs.readFileSync(path.join(...parts), 'utf8');
const filesIn = (/** @type {string} */ dir) => fs.readdirSync(dir, { recursive: true, encoding: 'utf8' });

/** @param {Folder} folder @param {Package} package_ @param {string} release @returns {Package[]} what it installed */
function install(folder, package_, release) {
  fs.cpSync(release, path.join(folder.path, 'vendor'), { recursive: true });
  const named = installedByReadme(package_);
  const specs = [...named.map(({ tarball }) => `./vendor/${tarball}`), ...pinned('@types/node')];
  folder.npm('install', '--no-audit', '--no-fund', '--prefer-offline', ...specs);
  const needed = withDependencies(named);
  const locked = Object.entries(JSON.parse(read(folder.path, 'package-lock.json')).packages);
  // One copy of each, from its tarball, and no other package of ours.
  assert.deepEqual(
    Object.fromEntries(
      locked.filter(([at]) => /coterie(\/[^/]+)?$/.test(at)).map(([at, { resolved }]) => [at, resolved]),
    ),
    Object.fromEntries(needed.map(({ name, tarball }) => [`node_modules/${name}`, `file:vendor/${tarball}`])),
  );
  return needed;
}

/** An installed package has the license, and the target of each link in its pages. @param {string} dir */
function checkPages(dir) {
  for (const file of ['LICENSE', 'NOTICE']) assert.equal(read(dir, file), read(root, file));
  const files = filesIn(dir).filter((file) => !file.startsWith('node_modules'));
  for (const page of files.filter((file) => file.endsWith('.md')))
    for (const link of read(dir, page).match(/(?<=\]\()[^):#\s]+(?=[)#])/g) ?? [])
      assert.ok(files.includes(path.join(path.dirname(page), link)), `${dir}: ${page} has a dead link to ${link}`);
}

/**
 * Type-checks and runs the README's first example, and an import of each entry.
 *
 * @param {Folder} folder
 * @param {string} name
 */
async function runExample(folder, name) {
  const dir = path.join(folder.path, 'node_modules', name);
  const [, fence, code = ''] = /^```([jt]s\b.*)\n([^]*?)^```/m.exec(read(dir, 'README.md')) ?? [];
  assert.equal(fence, 'js run', `the first example of ${name} must be marked "js run"`);
  assert.ok(code.includes(`from '${name}'`), `the first example of ${name} must import it`);
  const written = [...new Set(code.match(/(?<=127\.0\.0\.1:)\d+/g))];
  const free = await freePorts(written.length);
  folder.write(
    'example.mjs',
    code.replace(/\d+/g, (number) => String(free[written.indexOf(number)] ?? number)),
  );
  const entries = Object.entries(JSON.parse(read(dir, 'package.json')).exports).filter(([, target]) => target.types);
  folder.write(
    'entries.mjs',
    entries.map(([entry], i) => `export * as e${i} from '${name}${entry.slice(1)}';\n`).join(''),
  );
  const programs = ['example.mjs', 'entries.mjs'];
  const strict = ['--noEmit', '--strict', '--checkJs', '--skipLibCheck', 'false', '--types', 'node'];
  folder.run(process.execPath, nativeTsc, ...strict, '--lib', 'es2022', '--module', 'nodenext', ...programs);
  for (const program of programs) folder.run(folder.runtime.node, program);
}

/** @param {Folder} folder an empty project @param {Package} package_ @param {string} release the tarballs' folder */
export async function standAlone(folder, package_, release) {
  const modules = path.join(folder.path, 'node_modules');
  const installed = install(folder, package_, release);
  for (const { name } of installed) checkPages(path.join(modules, name));
  await runExample(folder, package_.name);
  const native = filesIn(modules).filter((file) => /\.(node|gyp)$/.test(file));
  if (package_.name === '@coterie/raft') assert.deepEqual(native, [], '@coterie/raft installs a native module');
  const how = `from ${installed.length} tarballs, ${native.length > 0 ? 'with' : 'without'} native modules`;
  return `${package_.name} installs ${how}; its README's example compiles and runs`;
}
