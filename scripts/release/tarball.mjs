import fs from 'node:fs';
import path from 'node:path';
import { Folder, root } from '../install/folder.mjs';

/** What only a checkout can use. `private` keeps a checkout from being published. */
const checkoutOnly = ['private', 'files', 'workspaces', 'scripts', 'devDependencies', '@coterie/source'];

/**
 * Builds the package to publish: the files of a git install, without scripts, and with a README that installs from npm.
 *
 * @param {string} destination an existing folder
 * @returns {string} the tarball's path
 */
export function releaseTarball(destination) {
  const stage = new Folder();
  const pack = (/** @type {string[]} */ ...args) =>
    Object.values(JSON.parse(stage.npm('pack', '--json', '--silent', '--ignore-scripts', ...args)))[0];
  const read = (/** @type {string} */ file) => fs.readFileSync(path.join(root, file), 'utf8');
  try {
    stage.run(process.execPath, path.join(root, 'scripts/bundle/whole.mjs'));
    for (const { path: file } of pack('--dry-run', root).files)
      if (!file.startsWith('scripts/')) fs.cpSync(path.join(root, file), path.join(stage.path, file));
    const manifest = JSON.parse(read('package.json'), (key, value) => (checkoutOnly.includes(key) ? undefined : value));
    stage.write('package.json', `${JSON.stringify(manifest, null, 2)}\n`);
    const readme = read('README.md').replace(' (Coterie is not on npm yet)', '');
    stage.write('README.md', readme.replace(/^npm install .*git\+.*\n(.*?) +#/m, 'npm install coterie\n$1 #'));
    return path.join(destination, pack('--pack-destination', destination).filename);
  } finally {
    stage.remove();
  }
}
