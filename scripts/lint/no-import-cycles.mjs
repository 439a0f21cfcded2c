import fs from 'node:fs';
import path from 'node:path';
import ts from 'typescript';

/** @type {Map<string, { modifiedMs: number, imports: string[] }>} */
const cache = new Map();

/**
 * The relative imports of a source text: static and dynamic imports, re-exports, and type imports.
 *
 * @param {string} file
 * @param {string} text
 */
function relativeImports(file, text) {
  return ts
    .preProcessFile(text)
    .importedFiles.filter(({ fileName }) => fileName.startsWith('.'))
    .map(({ fileName, pos }) => ({ pos, target: path.resolve(path.dirname(file), fileName.replace(/\.js$/, '.ts')) }));
}

/** The files that a file on disk imports. An editor keeps the rule loaded, so a changed file is read again. */
function importsOf(/** @type {string} */ file) {
  const modifiedMs = fs.statSync(file, { throwIfNoEntry: false })?.mtimeMs;
  if (modifiedMs === undefined) return [];
  let entry = cache.get(file);
  if (entry?.modifiedMs !== modifiedMs) {
    entry = { modifiedMs, imports: relativeImports(file, fs.readFileSync(file, 'utf8')).map(({ target }) => target) };
    cache.set(file, entry);
  }
  return entry.imports;
}

/**
 * A breadth-first search, so that the report shows the shortest chain.
 *
 * @param {string} from
 * @param {string} to
 * @returns {string[] | undefined} the chain of imports, including both ends
 */
function importChain(from, to) {
  const chains = new Map([[from, [from]]]);
  // A Map's iterator also visits the entries that the loop adds.
  for (const [file, chain] of chains) {
    if (file === to) return chain;
    for (const next of importsOf(file)) if (!chains.has(next)) chains.set(next, [...chain, next]);
  }
  return undefined;
}

/**
 * Forbids import cycles inside a package. Type imports count too: they do not affect loading, but neither file can be
 * understood without the other.
 *
 * @type {import('eslint').Rule.RuleModule}
 */
export const noImportCycles = {
  meta: {
    type: 'problem',
    schema: [],
    messages: { cycle: 'import cycle: {{ chain }}. Move the shared part to its own file, or accept an interface' },
  },
  create(context) {
    const { filename, sourceCode } = context;
    return {
      Program() {
        for (const { pos, target } of relativeImports(filename, sourceCode.text)) {
          const files = importChain(target, filename);
          if (files === undefined) continue;
          const chain = [filename, ...files].map((file) => path.relative(path.dirname(filename), file)).join(' → ');
          context.report({ loc: sourceCode.getLocFromIndex(pos), messageId: 'cycle', data: { chain } });
        }
      },
    };
  },
};
