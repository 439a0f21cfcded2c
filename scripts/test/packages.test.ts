import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { isBuiltin } from 'node:module';
import os from 'node:os';
import path from 'node:path';
import ts from 'typescript';
import { describe, expect, it, onTestFinished } from 'vitest';
import { publicPackages, standAlonePackages, withDependencies } from '../install/workspace.mjs';
import { packageFolders } from '../run/build.mjs';
import { root } from '../tidy/source-tree.js';

const namesOf = (packages: { name: string }[]): string[] => packages.map(({ name }) => name);

/** The packages that the code and the declarations of the last build import. */
function importedBy(dir: string): Set<string> {
  const dist = path.join(dir, 'dist');
  return new Set(
    fs
      .readdirSync(dist, { recursive: true, encoding: 'utf8' })
      .filter((file) => /\.(js|d\.ts)$/.test(file))
      .flatMap((file) => ts.preProcessFile(fs.readFileSync(path.join(dist, file), 'utf8'), true, true).importedFiles)
      .filter(({ fileName }) => !/^[.#]/.test(fileName) && !isBuiltin(fileName))
      .map(({ fileName }) => fileName.split('/', fileName.startsWith('@') ? 2 : 1).join('/')),
  );
}

describe('declared dependencies', () => {
  // A package whose types only the sources use belongs in devDependencies.
  it.each(publicPackages())('$name declares exactly what its build imports', (each) => {
    const imported = [...importedBy(each.dir)].filter((name) => name !== each.name);
    expect([...each.dependencies, ...each.peerDependencies].sort()).toEqual(imported.sort());
  });

  // We rely on the internals of these, or members must agree on their results.
  const exact = ['classic-level', 'croner', 'msgpackr', 'ws'];

  it.each(['.', ...packageFolders(root)])('of %s have caret ranges, except four exact ones', (folder) => {
    const manifest = JSON.parse(fs.readFileSync(path.join(root, folder, 'package.json'), 'utf8'));
    for (const [name, range] of Object.entries({ ...manifest.dependencies, ...manifest.devDependencies }))
      if (!/^@?coterie\b/.test(name)) expect(range, name).toMatch(exact.includes(name) ? /^\d/ : /^(npm:.+@)?\^\d/);
  });

  it('include no private package', () => {
    expect(() => withDependencies(publicPackages())).not.toThrow();
  });
});

// `export { default } from` another package would yield that package's whole `exports` object.
it('the default exports of the integrations are functions in the CommonJS build', () => {
  const entries = ['keyv', 'express-session', 'unstorage', 'fastify'];
  const types = entries.map((entry) => `typeof require('./packages/coterie/dist/${entry}.cjs').default`);
  const printed = execFileSync(process.execPath, ['-p', `[${types.join()}].join()`], { cwd: root, encoding: 'utf8' });
  expect(printed.trim().split(',')).toEqual(entries.map(() => 'function'));
});

// The other quick tests run the command line from its sources.
it('the built command prints its version', () => {
  const printed = execFileSync(process.execPath, ['packages/coterie/dist/cli/main.js', '--version'], { cwd: root });
  expect(String(printed).trim()).toBe(JSON.parse(fs.readFileSync(path.join(root, 'package.json'), 'utf8')).version);
});

describe('the packages of a release', () => {
  function workspace(manifests: Record<string, object>): ReturnType<typeof publicPackages> {
    const root = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-workspace-'));
    onTestFinished(() => fs.rmSync(root, { recursive: true }));
    for (const [name, manifest] of Object.entries(manifests)) {
      const dir = path.join(root, 'packages', name);
      fs.mkdirSync(dir, { recursive: true });
      fs.writeFileSync(path.join(dir, 'package.json'), JSON.stringify({ name: `@coterie/${name}`, ...manifest }));
      fs.writeFileSync(path.join(dir, 'README.md'), 'npm install ./vendor/coterie-a-VERSION.tgz\n');
    }
    return publicPackages(root);
  }
  const needs = (name: string): object => ({ dependencies: { [`@coterie/${name}`]: '1.0.0', ws: '8.0.0' } });

  it('include raft, mvcc, transport-ws and recipes', () => {
    const promised = ['raft', 'mvcc', 'transport-ws', 'recipes'].map((name) => `@coterie/${name}`);
    expect(namesOf(standAlonePackages())).toEqual(expect.arrayContaining(promised));
  });

  it('include indirect dependencies, and no unrelated package', () => {
    const all = workspace({ a: needs('b'), b: needs('c'), c: {}, d: needs('a') });
    expect(namesOf(withDependencies(standAlonePackages(all), all))).toEqual(['@coterie/a', '@coterie/b', '@coterie/c']);
  });

  it('skip a private package, and cannot depend on one', () => {
    const all = workspace({ a: needs('b'), b: { private: true } });
    expect(namesOf(all)).toEqual(['@coterie/a']);
    expect(() => withDependencies(all, all)).toThrow('@coterie/b is needed, but is not a public package');
  });
});

it('every package states the Node.js versions that have zlib.crc32 and require() of ES modules', () => {
  const read = (...file: string[]) => JSON.parse(fs.readFileSync(path.join(root, ...file), 'utf8'));
  const locked = read('package-lock.json').packages;
  const folders = Object.keys(locked).filter((folder) => !folder.includes('node_modules') && locked[folder].engines);
  const ranges = folders.flatMap((folder) => [read(folder, 'package.json').engines.node, locked[folder].engines.node]);
  expect([...new Set(ranges)]).toEqual(['^20.19.0 || >=22.12.0']);
});
