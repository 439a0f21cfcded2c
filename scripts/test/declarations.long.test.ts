// Compiles the declarations of the last build in projects that do not list Node's types, as is the default
// since TypeScript 6.
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { publicPackages, standAlonePackages, withDependencies } from '../install/workspace.mjs';
import { root } from '../tidy/source-tree.js';

/** A project with copies of the declarations. Through a link, they would find the checkout's `@types/node`. */
function project(...linked: string[]): string {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-declarations-'));
  onTestFinished(() => fs.rmSync(folder, { recursive: true }));
  const filter = (file: string) => !/\.(c?js|map)$/.test(file);
  for (const { name, dir } of publicPackages())
    for (const part of ['package.json', 'dist'])
      fs.cpSync(path.join(dir, part), path.join(folder, 'node_modules', name, part), { recursive: true, filter });
  for (const name of linked) {
    const link = path.join(folder, 'node_modules', name);
    fs.mkdirSync(path.dirname(link), { recursive: true });
    fs.symlinkSync(path.join(root, 'node_modules', name), link, 'junction');
  }
  return folder;
}

describe.each(['typescript-native', 'typescript'])('the declarations, compiled by %s', (compiler) => {
  /** One entry at a time, because a reference in one would also serve the others. */
  function errorsOf(folder: string, entry: string, options: object): string {
    const files = ['use.mts', 'use.cts'];
    for (const file of files) fs.writeFileSync(path.join(folder, file), `export * from '${entry}';\n`);
    const compilerOptions = { noEmit: true, strict: true, module: 'nodenext', lib: ['es2022'], types: [], ...options };
    fs.writeFileSync(path.join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions, files }));
    const tsc = path.join(root, 'node_modules', compiler, 'bin/tsc');
    const { status, stdout, stderr } = spawnSync(process.execPath, [tsc], { cwd: folder, encoding: 'utf8' });
    return status === 0 ? '' : `exit code ${status}\n${stdout}${stderr}`;
  }

  const ofPackages = withDependencies(standAlonePackages()).map(({ name }) => name);
  // TypeScript 6 is too slow for all of them.
  const entries = ['coterie', ...(compiler === 'typescript' ? [] : ['coterie/client', ...ofPackages])];

  it.each(entries)("%s references Node's types", (entry) => {
    expect(errorsOf(project('@types/node'), entry, { skipLibCheck: false })).toBe('');
  });

  it('need no @types/node with skipLibCheck', () => {
    expect(errorsOf(project(), 'coterie', { skipLibCheck: true })).toBe('');
  });

  it('need no @types/node in a package that uses none of them', () => {
    expect(errorsOf(project(), '@coterie/errors', { skipLibCheck: false })).toBe('');
  });
});
