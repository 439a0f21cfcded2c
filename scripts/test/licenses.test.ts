import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { root } from '../install/folder.mjs';
import { licenseComments } from '../bundle/licenses.mjs';
import { noticeFaults } from '../release/notices.mjs';

function folderWith(files: Record<string, string>) {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-licenses-'));
  onTestFinished(() => fs.rmSync(folder, { recursive: true }));
  for (const [file, text] of Object.entries(files)) {
    fs.mkdirSync(path.dirname(path.join(folder, file)), { recursive: true });
    fs.writeFileSync(path.join(folder, file), text);
  }
  return folder;
}

const commentsFor = (...parts: string[]) =>
  licenseComments({ modules: { [path.join(...parts)]: { renderedLength: 1 } } });

test('a library gets its whole license, and keeps the notices in its code', () => {
  const comments = commentsFor(root, 'node_modules/@humanwhocodes/momoa/dist/momoa.js');
  expect(comments).toMatch(/Nicholas C\. Zakas.*Apache License.*END OF TERMS AND CONDITIONS/s);
  expect(comments).toMatch(/Aseem Kishore.*Permission is hereby granted/s);
});

test('a library without a license text is not bundled', () => {
  const folder = folderWith({ 'node_modules/bare/package.json': '{ "name": "bare", "license": "MIT" }' });
  expect(() => commentsFor(folder, 'node_modules/bare/index.js')).toThrow('bare has no license text');
});

test('a release names each missing license and notice', () => {
  const folder = folderWith({
    NOTICE: '  * good (MIT)\n  * stripped (MIT)\n',
    'dist/page.js': JSON.stringify('/*! License of good\n*//*! License of @new/library\n*/'),
    'dist/index.js.map': JSON.stringify({ sources: ['../src/index.ts', '../node_modules/inlined/index.js'] }),
  });
  expect(noticeFaults(folder)).toEqual([
    'no bundle has the license of stripped',
    'no bundle has the license of inlined',
    'NOTICE does not list @new/library',
  ]);
});
