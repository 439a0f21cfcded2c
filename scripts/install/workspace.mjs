import fs from 'node:fs';
import path from 'node:path';
import { packageFolders } from '../run/build.mjs';
import { root } from './folder.mjs';

/**
 * @typedef {object} Package
 * @property {string} name
 * @property {string} dir its absolute path
 * @property {string} tarball the file name that `npm pack` gives it
 * @property {string[]} dependencies
 * @property {string[]} peerDependencies
 */

/** The packages of a workspace that are not private. @returns {Package[]} */
export function publicPackages(workspace = root) {
  return packageFolders(workspace).flatMap((folder) => {
    const dir = path.join(workspace, folder);
    const manifest = JSON.parse(fs.readFileSync(path.join(dir, 'package.json'), 'utf8'));
    if (manifest.private) return [];
    return {
      name: manifest.name,
      dir,
      tarball: `${manifest.name.replace('@', '').replace('/', '-')}-${manifest.version}.tgz`,
      dependencies: Object.keys({ ...manifest.dependencies, ...manifest.optionalDependencies }),
      peerDependencies: Object.keys(manifest.peerDependencies ?? {}),
    };
  });
}

/** @param {string} name @param {Package[]} all */
function packageNamed(name, all) {
  const found = all.find((each) => each.name === name);
  if (found === undefined) throw new Error(`${name} is needed, but is not a public package of the workspace`);
  return found;
}

/** The packages whose tarballs the README's `npm install` names. @param {Package} package_ */
export function installedByReadme({ dir }, all = publicPackages()) {
  const [command = ''] = /^npm install .*\.tgz$/m.exec(fs.readFileSync(path.join(dir, 'README.md'), 'utf8')) ?? [];
  const names = [...command.matchAll(/ \.\/vendor\/coterie-(\S+)-VERSION\.tgz/g)];
  return names.map(([, name]) => packageNamed(`@coterie/${name}`, all));
}

/** A package is stand-alone if its README shows how to install its tarball. */
export const standAlonePackages = (all = publicPackages()) =>
  all.filter((each) => installedByReadme(each, all).includes(each));

/** These packages, and those of the workspace that they need, directly or not. @param {Package[]} packages */
export function withDependencies(packages, all = publicPackages()) {
  const names = new Set(packages.map(({ name }) => name));
  for (const name of names)
    for (const needed of packageNamed(name, all).dependencies) if (needed.startsWith('@coterie/')) names.add(needed);
  return all.filter(({ name }) => names.has(name));
}
