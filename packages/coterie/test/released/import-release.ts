import path from 'node:path';
import { pathToFileURL } from 'node:url';
import type * as current from '../../src/index.js';
import { installRelease } from './released-build.mjs';

export type Build = typeof current;

/** Imports one package of the release that is installed in `folder`. */
export function importInstalled<T>(folder: string, name: string): Promise<T> {
  return import(/* @vite-ignore */ pathToFileURL(path.join(folder, 'node_modules', name, 'dist/index.js')).href);
}

/** Installs a release in `folder`, and imports its `coterie`. A test can pass the same options to both builds. */
export async function importRelease(release: string, folder: string): Promise<Build> {
  installRelease(release, folder);
  const build = await importInstalled<Build>(folder, 'coterie');
  // 0.9.0 would create a directory named `:memory:`. It stays in memory if the option is missing.
  const openPeer = ({ dataDir, ...options }: current.PeerOptions) =>
    build.openPeer((dataDir === ':memory:' ? options : { ...options, dataDir }) as current.PeerOptions);
  return { ...build, openPeer: openPeer as Build['openPeer'] };
}
