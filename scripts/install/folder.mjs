import { execFile, spawn, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

/** The checkout. */
export const root = fileURLToPath(new URL('../..', import.meta.url));
/** Its tools, which the folders use without installing them. */
export const tsc = path.join(root, 'node_modules/typescript/bin/tsc');
export const rolldown = path.join(root, 'node_modules/rolldown/bin/cli.mjs');

/** Whatever hangs here is a fault. A git URL is cloned, installed and built by npm. */
const commandMsMax = 1_200_000;

/**
 * The environment without what npm tells its scripts: a stranger's shell has none of it, and some of it (the prefix,
 * the chosen workspaces) would send an install elsewhere.
 */
const strangersEnvironment = Object.fromEntries([
  ...Object.entries(process.env).filter(([name]) => !/^(npm_|INIT_CWD|NODE_OPTIONS)/i.test(name)),
  // Our packages come only from tarballs. npm cannot fetch from this URL, so it never asks a registry for one.
  ['npm_config_@coterie:registry', 'no-registry://coterie/'],
]);

/**
 * A Node and the npm beside it.
 *
 * @typedef {object} Runtime
 * @property {string} node
 * @property {string} [npmProgram] the file that `node` runs as npm; where it is not given, `npm` is what the shell
 *   finds
 */

/** @type {Runtime} */
export const thisRuntime = { node: process.execPath };

/** @param {Runtime} runtime */
function environmentOf({ node, npmProgram }) {
  if (npmProgram === undefined) return strangersEnvironment;
  // What npm starts, the build of a git dependency above all, finds its Node here.
  const name = Object.keys(strangersEnvironment).find((key) => /^path$/i.test(key)) ?? 'PATH';
  const places = [path.dirname(node), strangersEnvironment[name]];
  return { ...strangersEnvironment, [name]: places.join(path.delimiter) };
}

/** An empty folder outside the checkout, with a package.json as `npm init -y` makes it, in which commands run. */
export class Folder {
  constructor(runtime = thisRuntime) {
    this.runtime = runtime;
    this.environment = environmentOf(runtime);
    this.path = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-outside-'));
    this.npm('init', '--yes');
  }

  /** @param {string} name @param {string} text */
  write(name, text) {
    fs.writeFileSync(path.join(this.path, name), text);
  }

  /** @param {string[]} args @returns {[string, ...string[]]} */
  #npmCommand(args) {
    const { node, npmProgram } = this.runtime;
    return npmProgram === undefined ? ['npm', ...args] : [node, npmProgram, ...args];
  }

  /** The arguments of `spawnSync` and `execFile`. @param {string} command @param {string[]} args */
  #call(command, ...args) {
    // On Windows, npm is a batch file. Its shell would split a path at a space.
    const shell = process.platform === 'win32' && command === 'npm';
    return /** @type {const} */ ([
      command,
      shell ? args.map((arg) => `"${arg}"`) : args,
      { cwd: this.path, env: this.environment, encoding: 'utf8', timeout: commandMsMax, shell },
    ]);
  }

  /** @param {string[]} args @returns {string} what it printed */
  npm(...args) {
    return this.run(...this.#npmCommand(args));
  }

  /** @param {string[]} args */
  async npmInBackground(...args) {
    await promisify(execFile)(...this.#call(...this.#npmCommand(args)));
  }

  /** @param {string} command @param {string[]} args @returns {string} what it printed */
  run(command, ...args) {
    const result = spawnSync(...this.#call(command, ...args));
    if (result.status === 0) return result.stdout;
    const why = result.error?.message ?? result.signal ?? `exit code ${result.status}`;
    throw new Error(`${[command, ...args].join(' ')}: ${why}\n${result.stdout}${result.stderr}`);
  }

  /** Runs a program with this folder's Node, and checks its output. @param {string} file @param {string} expected */
  prints(file, expected) {
    const printed = this.run(this.runtime.node, file);
    if (printed !== expected) throw new Error(`${file} printed ${JSON.stringify(printed)}`);
  }

  /** @param {string} command @param {string[]} args */
  start(command, ...args) {
    return spawn(command, args, { cwd: this.path, env: this.environment, stdio: ['ignore', 'pipe', 'inherit'] });
  }

  remove() {
    fs.rmSync(this.path, { recursive: true, force: true, maxRetries: 3 });
  }
}
