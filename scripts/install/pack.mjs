import fs from 'node:fs';
import path from 'node:path';

/**
 * Packs built packages, and checks what the tarballs contain.
 *
 * @param {import('./folder.mjs').Folder} folder
 * @param {string[]} packages their folders
 * @param {string} destination
 * @returns {string[]} the paths of the tarballs
 */
export function packTo(folder, packages, destination) {
  const packed = JSON.parse(folder.npm('pack', '--json', '--silent', '--pack-destination', destination, ...packages));
  const all = /** @type {{ filename: string, files: { path: string }[] }[]} */ (Object.values(packed));
  for (const [at, { filename, files }] of all.entries()) {
    const { exports } = JSON.parse(fs.readFileSync(`${packages[at]}/package.json`, 'utf8'));
    const entries = JSON.stringify(exports).match(/dist\/[^"]+/g) ?? ['an entry point'];
    const names = files.map((file) => file.path);
    const missing = ['LICENSE', 'README.md', ...entries].filter((name) => !names.includes(name));
    // A bundle that only hands on names has no map of its own.
    if (!names.some((name) => name.endsWith('.js.map'))) missing.push('source maps');
    const stray = names.filter((name) => /tsbuildinfo|^(src|build|test)\//.test(name));
    if (missing.length + stray.length > 0)
      throw new Error(`${filename} lacks ${missing.join(', ') || 'nothing'}, and has ${stray.join(', ') || 'no more'}`);
  }
  return all.map(({ filename }) => path.join(destination, filename));
}
