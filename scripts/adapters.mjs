// Installs, compiles and tests examples/adapters, whose applications are not in the root's lock file.
// With --compile-only, it prepares the folder for a benchmark.
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { passSignalsOn, run, runNode } from './run/child.mjs';
import { install, isInstalled } from './run/install.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));
const cwd = path.join(root, 'examples/adapters');
const { values } = parseArgs({ options: { 'compile-only': { type: 'boolean' } } });

passSignalsOn();
if (!isInstalled(cwd)) await install(cwd);
let { code } = await runNode(path.join(root, 'node_modules/typescript-native/bin/tsc'), [], { cwd });
if (code === 0 && values['compile-only'] !== true) {
  // The folder's `pretest` fetches the oldest Node that the applications support, and its `test` runs on that.
  ({ code } = await run('npm', ['test', '--silent'], { cwd, shell: process.platform === 'win32' }));
}
process.exitCode = code;
