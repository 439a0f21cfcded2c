import fs from 'node:fs';
import path from 'node:path';
import { runNode } from './child.mjs';
import { withProgress } from './progress.mjs';
import { workers } from './workers.mjs';

/** What a build reads and writes, in the root or in a project. */
const inputs = ['package-lock.json', 'tsconfig.base.json', 'nx.json', 'scripts/bundle'];
const projectInputs = ['package.json', 'tsconfig.json', 'src', 'ui'];
const projectOutputs = ['build', 'dist'];

/** @param {string} file @returns {string[]} the name and modification time of it, or of each file below it */
function timesOf(file) {
  const stats = fs.statSync(file, { throwIfNoEntry: false });
  if (!stats?.isDirectory()) return [`${file} ${stats?.mtimeMs}`];
  return fs.readdirSync(file).flatMap((name) => timesOf(path.join(file, name)));
}

/** Such as `packages/raft`, without the files that a file manager leaves there. @param {string} root */
export function packageFolders(root) {
  const entries = fs.readdirSync(path.join(root, 'packages'), { withFileTypes: true });
  return entries.filter((entry) => entry.isDirectory()).map(({ name }) => `packages/${name}`);
}

/** @param {string} root @param {string[]} inProjects @param {string[]} inRoot */
function listing(root, inProjects, inRoot = []) {
  const projects = [...packageFolders(root), 'benchmarks', 'examples'];
  const files = projects.flatMap((dir) => inProjects.map((name) => `${dir}/${name}`));
  return [...inRoot, ...files].flatMap((file) => timesOf(path.join(root, file))).join('\n');
}

/** The lines of a failed run that are not Nx's own progress. @param {string} line */
const isTaskOutput = (line) =>
  !/^\s*$|^- |\[local cache\]$|^ *(NX|Run duration|Cache|Critical path|Recoverable time)\b/.test(line);

/** @param {string} root */
const stampFile = (root) => path.join(root, '.nx', 'coterie-built');

/**
 * Whether no file was touched since the last build, so that Nx need not run. Without its daemon, Nx answers a cache hit
 * by deleting `dist` and copying it back, which breaks a test or a demo that runs in another terminal.
 *
 * @param {string} root
 */
export function isBuilt(root) {
  const now = listing(root, projectInputs, inputs) + listing(root, projectOutputs);
  return fs.existsSync(stampFile(root)) && fs.readFileSync(stampFile(root), 'utf8') === now;
}

/** Builds all projects in dependency order, from Nx's cache where nothing changed. @param {string} root */
export async function build(root) {
  const started = performance.now();
  // Taken first, so that an edit during the build causes another one.
  const before = listing(root, projectInputs, inputs);
  const nx = path.join(root, 'node_modules', 'nx', 'dist', 'bin', 'nx.js');
  const args = ['run-many', '-t', 'build', `--parallel=${workers}`, '--output-style=static'];
  const env = { NX_DAEMON: 'false', NX_NO_CLOUD: 'true', NX_TUI: 'false', FORCE_COLOR: '0', NO_COLOR: '1' };
  let built = 0;
  const onOutput = (/** @type {string} */ text) => (built += text.split('> nx run ').length - 1);
  const { code, signal, output } = await withProgress(
    'building',
    () => runNode(nx, args, { cwd: root, capture: true, env, onOutput }),
    () => `, ${built} projects done`,
  );
  if (code !== 0) {
    process.stderr.write(`${output.split('\n').filter(isTaskOutput).join('\n')}\n`);
    throw new Error(`the build failed${signal === undefined ? '' : ` (${signal})`}; its output is above`);
  }
  fs.writeFileSync(stampFile(root), before + listing(root, projectOutputs));
  const cached = /Cache:\s*(\d+)\/\d+ hit/.exec(output)?.[1] ?? 0;
  console.error(`built in ${((performance.now() - started) / 1000).toFixed(1)} s (${cached} projects from the cache)`);
}

/**
 * The log's thread starts without the options of its process, so it cannot find other packages' compiled modules.
 *
 * @param {string} root
 */
async function bundleLogThread(root) {
  // Imported late, because this script also installs it.
  const rolldown = await import('rolldown');
  await rolldown.build({
    input: path.join(root, 'packages/wal/build/log/wal-thread.js'),
    platform: 'node',
    resolve: { conditionNames: ['@coterie/modules', 'node', 'import'] },
    output: { file: path.join(root, 'packages/wal/dist/log/wal-thread.js') },
  });
}

/** Compiles the demo and what it imports. This is not a whole build, so it leaves no stamp. @param {string} root */
export async function compileDemo(root) {
  const started = performance.now();
  const tsc = path.join(root, 'node_modules', 'typescript-native', 'bin', 'tsc');
  const { code } = await withProgress('compiling', () => runNode(tsc, ['-b', 'examples'], { cwd: root }));
  if (code !== 0) throw new Error('the build failed; its output is above');
  await bundleLogThread(root);
  console.error(`compiled in ${((performance.now() - started) / 1000).toFixed(1)} s`);
}
