import { expect, it } from 'vitest';
import { quick, testArguments } from '../run/test-filters.mjs';
import { root } from '../tidy/source-tree.js';

it.each([
  ['', true],
  ['packages/raft', true],
  ['-t election', true],
  ['generated-apply', false],
  ['--project=long', false],
  ['packages/raft --project long', false],
])('npm test -- %s runs only quick tests: %s', async (line, isQuick) => {
  const args = line.split(' ').filter(Boolean);
  expect(await testArguments(root, args)).toEqual(isQuick ? [...quick, ...args] : args);
});

it('a filter for slow tests does not add the slow tests of another filter', async () => {
  const args = await testArguments(root, ['scripts/test/run', 'generated-apply']);
  expect(args).toEqual([expect.stringMatching(/scripts\/test\/run\.test\.ts$/), 'generated-apply']);
});
