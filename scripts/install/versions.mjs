// The versions of other packages that the checks of an installed `coterie` use. They are fixed, so that another
// project's release cannot fail a commit. `npm run outside -- --newest` takes what a user would get today instead.
import fs from 'node:fs';

const { packages: locked } = JSON.parse(fs.readFileSync(new URL('../../package-lock.json', import.meta.url), 'utf8'));

export const takesNewest = process.argv.includes('--newest');

/** What the lock file lacks, or has in an older major version for Node 20. */
const fixed = {
  node: '26.15.1',
  npm: '12.2.3',
  '@types/node': '26.6.12',
  esbuild: '0.28.2',
  jest: '30.5.2',
};

/** @param {string} name @returns {string} */
const lockedVersion = (name) => locked[`node_modules/${name}`].version;

/** Packages at the versions of the lock file. @param {string[]} names */
export const pinned = (...names) => names.map((name) => `${name}@${lockedVersion(name)}`);

/** Like `pinned`, but with `--newest` the newest release of the locked major version. @param {string[]} names */
export const compatible = (...names) =>
  takesNewest ? names.map((name) => `${name}@^${lockedVersion(name)}`) : pinned(...names);

/** Like `pinned`, but with `--newest` the newest release of all. @param {string[]} names */
export const latest = (...names) => (takesNewest ? names.map((name) => `${name}@latest`) : pinned(...names));

/** A recent version of a tool, or with `--newest` the newest one. @param {keyof typeof fixed} name */
export const recentVersion = (name) => (takesNewest ? 'latest' : fixed[name]);
