import { execFileSync } from 'node:child_process';
import { exportedNames } from '@coterie/test-support/exported-names';
import { checkout } from '../../packages/coterie/test/released/released-build.mjs';

const userDocs = ['README.md', 'docs', ':!docs/internals', 'examples', ':!examples/test', 'packages/*/README.md'];

/** Exported helpers whose names the docs use only as ordinary words. */
const ordinaryWords = ['options'];

/**
 * The exported names that the user docs of a commit mention. Later releases keep these.
 *
 * @param {string} commit
 * @param {string} modules the `node_modules` with the commit's packages
 * @returns {string[]}
 */
export function documentedNames(commit, modules) {
  const args = ['-C', checkout, 'grep', '-h', '-I', '-e', '', commit, '--', ...userDocs];
  const words = new Set(execFileSync('git', args, { encoding: 'utf8', maxBuffer: 2 ** 26 }).split(/\W+/));
  const exported = new Set(Object.values(exportedNames(modules)).flatMap(Object.keys));
  return [...exported].filter((name) => words.has(name) && !ordinaryWords.includes(name)).sort();
}
