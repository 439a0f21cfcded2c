import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { installRelease } from '../method/other-build.js';

/** A build of the package `coterie`. */
export interface Build {
  readonly name: string;
  /** The URL of its `dist` folder, with a slash at the end. */
  readonly dist: string;
}

const checkout = fileURLToPath(new URL('../../..', import.meta.url));

const buildAt = (name: string, dist: string): Build => ({ name, dist: `${pathToFileURL(dist).href}/` });

/**
 * @param name the version of a stored release, or the path of a built checkout; undefined for this checkout
 * @param folder where a release is unpacked
 */
export async function findBuild(name: string | undefined, folder: string): Promise<Build> {
  if (name === undefined) return buildAt('this build', path.join(checkout, 'packages/coterie/dist'));
  const dist = path.resolve(name, 'packages/coterie/dist');
  if (fs.existsSync(path.join(dist, 'index.js'))) return buildAt(name, dist);
  const own = fs.mkdtempSync(path.join(folder, 'release-'));
  await installRelease(name, own);
  // An optional peer dependency, which `installRelease` does not link.
  const sessions = 'node_modules/express-session';
  if (!fs.existsSync(path.join(own, sessions))) {
    fs.symlinkSync(path.join(checkout, sessions), path.join(own, sessions), 'junction');
  }
  return buildAt(name, path.join(own, 'node_modules/coterie/dist'));
}
