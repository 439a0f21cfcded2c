import path from 'node:path';
import { packageFolders } from '../run/build.mjs';
import { root } from './folder.mjs';

/**
 * Packs the last build of every package into a folder, and checks what the tarballs contain.
 *
 * @param {import('./folder.mjs').Folder} folder
 * @returns {string[]} the paths of the tarballs
 */
export function packTo(folder) {
  const packages = packageFolders(root).map((name) => path.join(root, name));
  const packed = JSON.parse(folder.npm('pack', '--json', '--silent', ...packages));
  const all = /** @type {{ filename: string, files: { path: string }[] }[]} */ (Object.values(packed));
  for (const { filename, files } of all) {
    const names = files.map((file) => file.path);
    const missing = ['LICENSE', 'README.md', 'dist/index.js', 'dist/index.cjs', 'dist/index.d.ts'].filter(
      (name) => !names.includes(name),
    );
    // A bundle that only hands on names has no map of its own.
    if (!names.some((name) => name.endsWith('.js.map'))) missing.push('source maps');
    const stray = names.filter((name) => /tsbuildinfo|^(src|build|test)\//.test(name));
    if (missing.length + stray.length > 0)
      throw new Error(`${filename} lacks ${missing.join(', ') || 'nothing'}, and has ${stray.join(', ') || 'no more'}`);
  }
  return all.map(({ filename }) => path.join(folder.path, filename));
}
