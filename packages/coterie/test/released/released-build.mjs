import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { unpack } from '@coterie/test-support/archive';

const here = fileURLToPath(new URL('.', import.meta.url));
/** The checkout, whose third-party packages every build runs on. */
export const checkout = path.resolve(here, '../../../..');

/** The releases, oldest first. Each has a folder of data beside this file, made by `scripts/released/make.mjs`. */
export const releases = fs
  .readdirSync(here, { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map((entry) => entry.name)
  .sort((a, b) => madeAt(a) - madeAt(b));

/** The releases that this build must run beside: 0.9.0 and later. Of the others, only the data is stored. */
export const releasesWithBuilds = releases.filter((release) => fs.existsSync(fixture(release, 'build.br')));

/** The release that runs beside this build in a rolling upgrade and after a rollback. */
export const lastRelease = /** @type {string} */ (releases.at(-1));

/** The releases that have `connect()` and the recipes with sessions: all but the first. */
export const releasesWithClients = releases.slice(1);

/** The releases that have run-time membership, configuration, topics and `ttl()`: 0.3.0 and later. */
export const releasesWithJoins = releases.slice(2);

/** The releases that have job queues and `history()`: 0.4.0 and later. */
export const releasesWithQueues = releases.slice(3);

/** The releases that have `openStateMachine` and feature level 8: 0.5.0 and later. */
export const releasesWithMachines = releases.slice(4);

/** The releases that have lease pages and scheduled backups: 0.6.0 and later. */
export const releasesWithPages = releases.slice(5);

/** The releases that store the results and the progress of jobs: 0.7.0 and later. */
export const releasesWithResults = releases.slice(6);

/** @param {string} release */
function madeAt(release) {
  return Date.parse(JSON.parse(fs.readFileSync(fixture(release, 'manifest.json'), 'utf8')).committed);
}

/** @param {string} release @param {string} name */
export function fixture(release, name) {
  return path.join(here, release, name);
}

/**
 * Lays a released build out so that programs in this folder import it under its own names, its log's thread included:
 * its packages are copies, what they depend on is linked.
 *
 * @param {string} release
 * @param {string} folder
 */
export function installRelease(release, folder) {
  unpack(fixture(release, 'build.br'), path.join(folder, 'node_modules'));
  linkDependencies(folder);
}

/** @param {string} folder whose `node_modules` has the packages of one build */
export function linkDependencies(folder) {
  const modules = path.join(folder, 'node_modules');
  const own = ['coterie', ...fs.readdirSync(path.join(modules, '@coterie')).map((name) => `@coterie/${name}`)];
  for (const name of own) {
    const manifest = JSON.parse(fs.readFileSync(path.join(modules, name, 'package.json'), 'utf8'));
    for (const dependency of Object.keys(manifest.dependencies ?? {})) {
      const link = path.join(modules, dependency);
      if (fs.existsSync(link)) continue;
      fs.mkdirSync(path.dirname(link), { recursive: true });
      fs.symlinkSync(path.join(checkout, 'node_modules', dependency), link, 'junction');
    }
  }
}
