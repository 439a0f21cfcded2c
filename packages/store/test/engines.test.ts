import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';

const program = `
  const { classicLevel, sortedBtree } = require(process.argv[1]);
  classicLevel().then(({ ClassicLevel }) => console.log(typeof ClassicLevel, sortedBtree().EmptyBTree.size));
`;

it('the libraries behind the ordered stores load in plain Node.js, without a bundler', () => {
  const file = fileURLToPath(new URL('../build/engines/at-first-use.js', import.meta.url));
  const { stdout, stderr } = spawnSync(process.execPath, ['-e', program, file], { encoding: 'utf8' });
  expect([stdout, stderr]).toEqual(['function 0\n', '']);
});
