import { createRequire } from 'node:module';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { rolldown } from 'rolldown';
import { expect, it } from 'vitest';
import { closeAfterwards } from './ends.js';

it('the ws package is loaded from beside a CommonJS bundle, which has no import.meta.url', async () => {
  const folder = await mkdtemp(path.join(tmpdir(), 'coterie-libraries-'));
  closeAfterwards({ close: () => rm(folder, { recursive: true }) });
  await mkdir(path.join(folder, 'node_modules', 'ws'), { recursive: true });
  await writeFile(path.join(folder, 'node_modules', 'ws', 'index.js'), "module.exports = 'the one beside it';");
  const file = path.join(folder, 'bundle.cjs');
  const bundle = await rolldown({
    input: fileURLToPath(new URL('../src/libraries/at-first-use.ts', import.meta.url)),
    platform: 'node',
    // The form to which esbuild converts it.
    transform: { define: { 'import.meta': '{}' } },
  });
  await bundle.write({ file, format: 'cjs' });
  await bundle.close();
  const libraries = createRequire(import.meta.url)(file) as { ws(): unknown };
  expect(libraries.ws()).toBe('the one beside it');
  // Jest refuses `require` after a test file has ended, so it must not be called again.
  const { cache, resolve } = createRequire(file);
  cache[resolve('ws')]!.exports = 'required again';
  expect(libraries.ws()).toBe('the one beside it');
});
