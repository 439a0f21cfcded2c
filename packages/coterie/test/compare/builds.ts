import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import ts from 'typescript';
import { checkout, fixture, installRelease, releasesWithBuilds } from '../released/released-build.mjs';
import type { Recorded } from './program/recording.js';

/** What each cell has recorded on one build. */
export type Cells = Readonly<Record<string, Recorded>>;

/** The releases whose builds are stored, oldest first. */
export const versions: readonly string[] = releasesWithBuilds.map(
  (release) => JSON.parse(fs.readFileSync(fixture(release, 'manifest.json'), 'utf8')).version,
);

/** A hang margin. */
export const recordMsMax = 1_200_000;

function compileProgram(folder: string): void {
  const sources = path.join(import.meta.dirname, 'program');
  const compilerOptions = { target: ts.ScriptTarget.ES2023, module: ts.ModuleKind.ESNext };
  for (const name of fs.readdirSync(sources)) {
    const { outputText } = ts.transpileModule(fs.readFileSync(path.join(sources, name), 'utf8'), { compilerOptions });
    fs.writeFileSync(path.join(folder, name.replace(/\.ts$/, '.js')), outputText);
  }
  fs.writeFileSync(path.join(folder, 'package.json'), '{ "type": "module" }');
}

/**
 * Runs the cells that match `pattern` in a process of their own.
 *
 * @param version a stored release, or undefined for the `dist` folders of this checkout
 * @param root a path at which there is nothing yet
 */
export async function record(version: string | undefined, pattern: string, root: string): Promise<Cells> {
  const [folder, file] = [path.join(root, 'program'), path.join(root, 'cells.json')];
  fs.mkdirSync(folder, { recursive: true });
  // The packages of a release are nearer to the program, so they hide those of the checkout.
  fs.symlinkSync(path.join(checkout, 'node_modules'), path.join(root, 'node_modules'), 'junction');
  if (version !== undefined) {
    if (!versions.includes(version)) throw new Error(`${version} is not one of ${versions.join(', ')}`);
    installRelease(releasesWithBuilds[versions.indexOf(version)]!, folder);
  }
  compileProgram(folder);
  const args = [
    '--no-warnings',
    '--min-semi-space-size=32',
    '--single-threaded-gc',
    path.join(folder, 'main.js'),
    file,
    pattern,
  ];
  await promisify(execFile)(process.execPath, args, { timeout: recordMsMax });
  return JSON.parse(fs.readFileSync(file, 'utf8'));
}
