import fs from 'node:fs';
import path from 'node:path';

/** Prints the branch coverage of each package, from the summary that vitest has written. @param {string} root */
export function printCoverage(root) {
  /** @type {Record<string, { branches: { covered: number, total: number } }>} */
  const summary = JSON.parse(fs.readFileSync(path.join(root, 'coverage', 'coverage-summary.json'), 'utf8'));
  /** @type {Record<string, { covered: number, branches: number, '%': number }>} */
  const packages = {};
  for (const [file, { branches }] of Object.entries(summary)) {
    if (file === 'total') continue;
    const [, name = ''] = path.relative(root, file).split(path.sep);
    const sum = (packages[name] ??= { covered: 0, branches: 0, '%': 0 });
    sum.covered += branches.covered;
    sum.branches += branches.total;
    sum['%'] = Math.floor((1000 * sum.covered) / sum.branches) / 10;
  }
  console.table(packages);
  console.log('The uncovered branches are marked in coverage/index.html.');
}
