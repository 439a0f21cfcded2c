import fs from 'node:fs';
import path from 'node:path';

/**
 * Checks that each library in a staged package's bundles comes with its license, and that NOTICE lists exactly those.
 *
 * @param {string} dir
 * @returns {string[]} what is wrong
 */
export function noticeFaults(dir) {
  const read = (/** @type {string[]} */ ...parts) => fs.readFileSync(path.join(dir, ...parts), 'utf8');
  /** @type {string[]} */
  const listed = read('NOTICE').match(/(?<=^ {2}\* )\S+/gm) ?? [];
  const bundled = new Set(listed);
  /** @type {Set<string>} */
  const licensed = new Set();
  for (const file of fs.readdirSync(path.join(dir, 'dist'), { recursive: true, encoding: 'utf8' })) {
    if (file.endsWith('.js'))
      for (const [name] of read('dist', file).matchAll(/(?<=\/\*! License of )[\w@/.-]+/g)) licensed.add(name);
    if (!file.endsWith('.map')) continue;
    const sources = JSON.parse(read('dist', file)).sources.join('\n');
    for (const [name] of sources.matchAll(/(?<=node_modules\/)(@[^/]+\/)?[^/]+/g)) bundled.add(name);
  }
  return [
    ...[...bundled].filter((name) => !licensed.has(name)).map((name) => `no bundle has the license of ${name}`),
    ...[...licensed].filter((name) => !listed.includes(name)).map((name) => `NOTICE does not list ${name}`),
  ];
}
