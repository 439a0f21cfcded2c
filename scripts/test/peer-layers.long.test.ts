import { ESLint } from 'eslint';
import fs from 'node:fs';
import tseslint from 'typescript-eslint';
import { expect, it } from 'vitest';
import { layers } from '../lint/peer-layers.mjs';

// The sample files do not exist, so the rules that need types are off.
const eslint = new ESLint({ overrideConfig: [{ files: ['**/*.ts'], ...tseslint.configs.disableTypeChecked }] });

async function faults(file: string, code: string): Promise<(string | undefined)[]> {
  const [result] = await eslint.lintText(code, { filePath: `packages/peer/${file}` });
  return result!.messages.filter(({ ruleId }) => ruleId === 'peer/layers').map(({ messageId }) => messageId);
}

it.each([
  `import { a } from '../lifecycle/a.js';`,
  `import type { A } from '../lifecycle/a.js';`,
  `export { a } from '../lifecycle/a.js';`,
  `export * from '../lifecycle/a.js';`,
  `export const a = import('../lifecycle/a.js');`,
  `export type A = import('../lifecycle/a.js').A;`,
  `import { openPeer } from '../open-peer.js';`,
])('refuses an upward import: %s', async (code) => {
  expect(await faults('src/membership/sample.ts', code)).toEqual(['upward']);
});

it.each([
  ['src/membership/sample.ts', `import { a } from './a.js';`],
  ['src/membership/nested/sample.ts', `import { a } from '../../network/a.js';`],
  ['src/membership/sample.ts', `import { a } from '@coterie/raft';`],
  ['src/sample.ts', `import { a } from './clients/a.js';`],
  ['test/network/sample.test.ts', `import { a } from '../../src/lifecycle/a.js';`],
])('accepts in %s: %s', async (file, code) => {
  expect(await faults(file, code)).toEqual([]);
});

it('refuses a folder that is not a layer', async () => {
  expect(await faults('src/other/sample.ts', 'export {};')).toEqual(['unlisted']);
});

it('has the order that ARCHITECTURE.md shows', () => {
  const section = fs.readFileSync('ARCHITECTURE.md', 'utf8').split('## The layers of a peer')[1]!.split('\n#')[0]!;
  const shown = [...section.matchAll(/^\| `([\w-]+)\/`/gm)].map(([, folder]) => folder);
  expect(shown.reverse()).toEqual(layers);
});
