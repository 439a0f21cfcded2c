import fs from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import type * as parts from '@coterie/peer/parts';
import type * as coterie from '../../src/index.js';
import type * as mvcc from '../../src/mvcc.js';
import { installRelease, lastRelease } from '../released/released-build.mjs';

/** What a history calls. `backUpOffline` does the work of `coterie backup --offline`. */
export type Build = Pick<typeof coterie, 'openPeer' | 'openSharedPeer' | 'restoreBackup' | 'createQueue'> &
  Pick<typeof mvcc, 'openStore' | 'restoreStore'> &
  Pick<typeof parts, 'backUpOffline'>;

/** This checkout, or the last release. */
export type BuildName = 'current' | 'released';

export type Builds = Readonly<Record<BuildName, Build>>;

/** @param folder a path at which there is nothing yet */
export async function loadBuilds(folder: string): Promise<Builds> {
  installRelease(lastRelease, folder);
  // Vitest leaves the files in `node_modules` to Node, which resolves their imports within the release.
  const entry = path.join(folder, 'node_modules', 'entry.mjs');
  const lines = [
    "export * from 'coterie';",
    "export { openStore, restoreStore } from 'coterie/mvcc';",
    "export { backUpOffline } from '@coterie/peer/parts';",
  ];
  fs.writeFileSync(entry, lines.join('\n'));
  const { openStore, restoreStore } = await import('../../src/mvcc.js');
  const { backUpOffline } = await import('@coterie/peer/parts');
  return {
    current: { ...(await import('../../src/index.js')), openStore, restoreStore, backUpOffline },
    released: (await import(pathToFileURL(entry).href)) as Build,
  };
}
