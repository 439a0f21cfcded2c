import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { Folder, root } from '../install/folder.mjs';
import { noticeFaults } from './notices.mjs';

/** What only a checkout can use. `private` keeps a checkout from being published. */
const checkoutOnly = [
  'private',
  'files',
  'workspaces',
  'scripts',
  'devDependencies',
  '@coterie/source',
  '@coterie/modules',
];

/** The package.json of a folder, without what only a checkout can use. @param {string} dir */
export const publishedManifest = (dir) =>
  JSON.parse(fs.readFileSync(path.join(dir, 'package.json'), 'utf8'), (key, value) =>
    checkoutOnly.includes(key) ? undefined : value,
  );

/**
 * A page as the package has it: it installs from npm, and does not link to files that the package lacks.
 *
 * @param {string} dir the staged package
 * @param {string} file relative to it
 */
export function publishedPage(dir, file) {
  const has = (/** @type {string} */ target) => !target.startsWith('..') && fs.existsSync(path.join(dir, target));
  const page = fs
    .readFileSync(path.join(dir, file), 'utf8')
    .replace(' (Coterie is not on npm yet)', '')
    .replace(/^npm install --allow-git=root git\+\S+( pm2)? #.*/gm, 'npm install coterie$1')
    .replace(/^(node \S+) +#/m, '$1 #')
    .replace(/^Replace `HOST\/PATH`[^]*?\n\n/m, '')
    .replace(/^A git install compiles.*\n\n/m, '')
    .replace(' --allow-git=root', '')
    .replace(/\[([^\]]+)\]\(([^):#\s]+)[^):]*\)/g, (link, text, target) =>
      has(path.join(path.dirname(file), target)) ? link : text,
    );
  if (/HOST\/PATH|allow-git|not on npm/.test(page)) throw new Error(`${file} still describes an install from git`);
  return page;
}

/**
 * Builds the package to publish: the files of a git install, without scripts.
 *
 * @param {string} destination an existing folder
 * @returns {string} the tarball's path
 */
export function releaseTarball(destination) {
  const stage = new Folder();
  const pack = (/** @type {string[]} */ ...args) =>
    Object.values(JSON.parse(stage.npm('pack', '--json', '--silent', '--ignore-scripts', ...args)))[0];
  try {
    stage.run(process.execPath, path.join(root, 'scripts/bundle/whole.mjs'));
    // npm also lists files that git ignores, such as a private key beside an example.
    const tracked = new Set(execFileSync('git', ['ls-files', '-z'], { cwd: root, encoding: 'utf8' }).split('\0'));
    /** @type {string[]} */
    const listed = pack('--dry-run', root).files.map((/** @type {{ path: string }} */ file) => file.path);
    const files = listed.filter(
      (file) => file.startsWith('dist/') || (tracked.has(file) && !file.startsWith('scripts/')),
    );
    for (const file of files) fs.cpSync(path.join(root, file), path.join(stage.path, file));
    for (const file of files) if (file.endsWith('.md')) stage.write(file, publishedPage(stage.path, file));
    const faults = noticeFaults(stage.path);
    if (faults.length > 0) throw new Error(faults.join('\n'));
    stage.write('package.json', `${JSON.stringify(publishedManifest(root), null, 2)}\n`);
    return path.join(destination, pack('--pack-destination', destination).filename);
  } finally {
    stage.remove();
  }
}
