// The one entry behind the npm scripts. It works on a fresh clone with nothing but Node and npm: it installs the locked
// dependencies if they are missing, builds what the task needs, and then runs it in its place, with its arguments, its
// exit code and its signals.
import fs from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { Interrupted, passSignalsOn, runNode } from './run/child.mjs';
import { build, compileDemo, isBuilt } from './run/build.mjs';
import { check } from './run/check.mjs';
import { printCoverage } from './run/coverage.mjs';
import { install, isInstalled } from './run/install.mjs';
import { withLock } from './run/lock.mjs';
import { quick, testArguments } from './run/test-filters.mjs';

const root = fileURLToPath(new URL('..', import.meta.url));

/**
 * A task that is a program of ours or of a dependency.
 *
 * @type {(file: string, ...fixed: string[]) => (args: string[]) => Promise<number>}
 */
const program =
  (file, ...fixed) =>
  async (args) => {
    if (!fs.existsSync(path.join(root, file))) throw new Error(`${file} does not exist`);
    const { code, signal } = await runNode(path.join(root, file), [...fixed, ...args], { cwd: root });
    if (signal !== undefined) throw new Interrupted(signal);
    return code;
  };

const vitest = program('node_modules/vitest/vitest.mjs', 'run');
const quiet = '--reporter=./scripts/run/quiet-reporter.mjs';
const exhaustive = ['--project=exhaustive', '--project=apply'];

/** @type {Record<string, (args: string[]) => Promise<number>>} */
const tasks = {
  build: async () => 0,
  test: async (args) => vitest(args.length === 0 ? [...quick, quiet] : await testArguments(root, args)),
  'test:long': (args) => vitest(['--project=long', '--project=released', '--project=drill', ...exhaustive, ...args]),
  coverage: async (args) => {
    const code = await vitest([...quick, ...exhaustive, '--coverage', '--testTimeout=300000', ...args]);
    printCoverage(root);
    return code;
  },
  check: () => check(root),
  format: program('node_modules/prettier/bin/prettier.cjs', '--write', '--log-level=warn', '.'),
  docs: program('node_modules/typedoc/bin/typedoc'),
  demo: program('examples/dist/demo/main.js'),
  chat: program('examples/dist/chat/main.js'),
  chaos: program('examples/dist/chaos/main.js'),
  sim: (args) =>
    program(args.includes('--mutants') ? 'scripts/mutation/check-mutants.mjs' : 'packages/simulator/build/sim-cli.js')(
      args,
    ),
  bench: program('benchmarks/dist/main.js'),
  soak: program('benchmarks/dist/soak/main.js'),
  adapters: program('scripts/adapters.mjs'),
  outside: program('scripts/install/main.mjs'),
  release: program('scripts/release/main.mjs'),
  platforms: program('scripts/platforms/main.mjs'),
  oracle: program('scripts/oracle.mjs'),
  fuzz: program('scripts/long-tests.mjs', 'fuzz'),
  faults: program('scripts/long-tests.mjs', 'faults'),
};

/**
 * The console's page exists only in the bundle. The plain demo also runs on the compiled modules.
 *
 * @type {(name: string | undefined, args: string[]) => 'nothing' | 'modules' | 'everything'}
 */
function buildFor(name, args) {
  if (name === 'format') return 'nothing';
  return name === 'demo' && !args.includes('--console') ? 'modules' : 'everything';
}

/** @param {ReturnType<typeof buildFor>} needed */
async function prepare(needed) {
  const isReady = () => needed === 'nothing' || isBuilt(root);
  if (isInstalled(root) && isReady()) return;
  await withLock(path.join(root, '.nx', 'coterie-prepare.lock'), async () => {
    if (!isInstalled(root)) await install(root);
    if (isReady()) return;
    if (needed === 'everything') return build(root);
    await compileDemo(root);
    // In the environment, so that the demo's members inherit it.
    process.env['NODE_OPTIONS'] = `${process.env['NODE_OPTIONS'] ?? ''} --conditions=@coterie/modules`;
  });
}

/** @param {string | undefined} name @param {string[]} args */
async function main(name, args) {
  const task = name === undefined || !Object.hasOwn(tasks, name) ? undefined : tasks[name];
  if (task === undefined) throw new Error(`usage: node scripts/run.mjs <${Object.keys(tasks).join('|')}> [arguments]`);
  const [major = 0, minor = 0] = process.versions.node.split('.').map(Number);
  const isSupported = major > 22 || (major === 22 && minor >= 12) || (major === 20 && minor >= 19);
  if (!isSupported)
    throw new Error(`Node 20.19 or a later 20.x, or 22.12 or newer, is needed; this is ${process.version}`);
  await prepare(buildFor(name, args));
  return task(args[0] === '--' ? args.slice(1) : args);
}

passSignalsOn();
try {
  const [name, ...args] = process.argv.slice(2);
  process.exitCode = await main(name, args);
} catch (error) {
  if (error instanceof Interrupted) {
    // Dies of the same signal, so that the shell sees what happened.
    process.removeAllListeners(error.signal);
    process.kill(process.pid, error.signal);
  } else {
    console.error(error instanceof Error ? error.message : error);
    process.exitCode = 1;
  }
}
