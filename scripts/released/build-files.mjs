import fs from 'node:fs';
import path from 'node:path';
import ts from 'typescript';
import { typesOf } from '@coterie/test-support/exported-names';

/**
 * @typedef {object} Manifest
 * @property {string} name
 * @property {Record<string, string | Record<string, string>>} [exports]
 * @property {Record<string, string>} [bin]
 * @property {Record<string, Record<string, string>>} [imports]
 */

/** What a module leads to inside its package. @param {string} text */
function relativeImports(text) {
  const found = text.matchAll(/(?:\bfrom\s*|\bimport\s*\(?\s*|\bnew URL\(\s*)['"](\.{1,2}\/[^'"]+)['"]/g);
  return [...found].map(([, specifier = '']) => specifier);
}

/**
 * Comments are most of what is built, and nobody reads them in an archive.
 * @param {string} text
 * @param {string} file
 */
function withoutComments(text, file) {
  const tree = ts.createSourceFile(file, text, ts.ScriptTarget.Latest, true);
  return ts.createPrinter({ removeComments: true }).printFile(tree);
}

/**
 * The files by which a built package runs and types what it exports: everything that its entries lead to, but no source
 * map. The entries for tests are included, so that a test can use a release's own `createTestCluster`.
 *
 * @param {string} folder of the package
 * @returns {Map<string, Buffer>} by their paths below it
 */
export function buildFiles(folder) {
  /** @type {Manifest} */
  const manifest = JSON.parse(fs.readFileSync(path.join(folder, 'package.json'), 'utf8'));
  // Whoever asks for sources, as our tests do, is to get what was built.
  const text = JSON.stringify(manifest, (key, value) => (key === '@coterie/source' ? undefined : value), 2);
  const found = new Map([['package.json', Buffer.from(text)]]);
  const internal = Object.values(manifest.imports ?? {}).flatMap((targets) => Object.values(targets));
  const waiting = [...Object.values(manifest.bin ?? {}), ...internal.filter((file) => /^\.\/dist\/.*\.js$/.test(file))];
  for (const target of Object.values(manifest.exports ?? {})) {
    const types = typesOf(target);
    const code = typeof target === 'string' ? target : target['default'];
    if (types !== undefined && fs.existsSync(path.join(folder, types))) waiting.push(types);
    if (code !== undefined) waiting.push(code);
  }
  for (let next = waiting.pop(); next !== undefined; next = waiting.pop()) {
    const file = path.posix.normalize(next);
    if (found.has(file)) continue;
    const text = fs.readFileSync(path.join(folder, file), 'utf8');
    found.set(file, Buffer.from(/\.(js|ts)$/.test(file) ? withoutComments(text, file) : text));
    for (const specifier of relativeImports(text)) {
      const target = path.posix.join(path.posix.dirname(file), specifier);
      waiting.push(file.endsWith('.d.ts') ? target.replace(/\.js$/, '.d.ts') : target);
    }
  }
  return found;
}
