// `npm run platforms [-- NAME…]`: installs the packed package, and uses it on platforms that a Linux machine can
// imitate or run. A platform whose programs are missing fails with what to install.
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { Folder } from '../install/folder.mjs';
import { readmeProgram, readmePrograms } from '../install/readme.mjs';
import { releaseTarball } from '../release/tarball.mjs';
import { platforms } from './platforms.mjs';

const programs = ['steps.mjs', 'windows-steps.mjs', 'processes.mjs'];
const steps = [
  'kill and reopen',
  'engine thread',
  'shared peer',
  'load, backup and restore',
  'wiped member',
  'lagging member',
  'coterie lock',
];
/** Only ends a step that hangs. */
const stepMsMax = 600_000;

/**
 * Runs a program in an empty folder. Its output goes to a file, because Node under Wine cannot write to a Unix pipe.
 *
 * @param {import('./platforms.mjs').Platform} platform
 * @param {string} file
 * @param {string[]} args
 */
function run({ command: [program = '', ...fixed], env, folder }, file, ...args) {
  const cwd = fs.mkdtempSync(path.join(folder, 'step-'));
  const log = `${file}.log`;
  const output = fs.openSync(log, 'w');
  const { status, error } = spawnSync(program, [...fixed, file, ...args], {
    cwd,
    env: { ...process.env, ...env },
    stdio: ['ignore', output, output],
    timeout: stepMsMax,
  });
  fs.closeSync(output);
  return { passed: status === 0, printed: `${fs.readFileSync(log, 'utf8')}${error?.message ?? ''}` };
}

/** @param {string} name @param {Folder} installed @returns {Promise<boolean[]>} whether each step passed */
async function check(name, installed) {
  /** @type {boolean[]} */
  const results = [];
  const report = (/** @type {string} */ step, /** @type {ReturnType<typeof run>} */ { passed, printed }) => {
    console.log(`${passed ? 'ok  ' : 'FAIL'}  ${name}: ${step}${passed ? '' : `\n${printed}`}`);
    results.push(passed);
  };
  /** @type {(() => void)[]} */
  const cleanUps = [];
  try {
    const platform = /** @type {import('./platforms.mjs').SetUp} */ (platforms[name])(installed, cleanUps);
    const at = (/** @type {string} */ file) => path.join(installed.path, file);
    console.log(`      ${name}: ${run(platform, at('steps.mjs'), 'version').printed.trim()}`);
    for (const program of readmePrograms) {
      installed.write(`${program.name}.mjs`, await readmeProgram(program.name));
      const { passed, printed } = run(platform, at(`${program.name}.mjs`));
      report(program.name, { passed: passed && printed.startsWith(program.prints), printed });
    }
    for (const step of [...steps, ...(platform.moreSteps ?? [])]) report(step, run(platform, at('steps.mjs'), step));
  } catch (error) {
    report('set-up', { passed: false, printed: error instanceof Error ? error.message : String(error) });
  } finally {
    for (const cleanUp of cleanUps.reverse()) cleanUp();
  }
  return results;
}

const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(platforms);
if (names.some((name) => !Object.hasOwn(platforms, name))) {
  console.error(`usage: npm run platforms -- [${Object.keys(platforms).join('] [')}]`);
  process.exit(2);
}
// Ctrl-C reaches the running step too. This process stays, to unmount the disk and to stop Wine.
let interrupted = false;
process.on('SIGINT', () => (interrupted = true));
const installed = new Folder();
try {
  installed.npm('install', '--no-audit', '--no-fund', releaseTarball(installed.path));
  for (const file of programs) fs.copyFileSync(new URL(file, import.meta.url), path.join(installed.path, file));
  const results = [];
  for (const name of names) if (!interrupted) results.push(...(await check(name, installed)));
  const failed = results.filter((passed) => !passed).length;
  console.log(`${results.length - failed} passed, ${failed} failed`);
  process.exitCode = failed === 0 && !interrupted ? 0 : 1;
} finally {
  installed.remove();
}
