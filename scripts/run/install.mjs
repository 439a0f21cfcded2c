import fs from 'node:fs';
import path from 'node:path';
import { run, runNode } from './child.mjs';
import { withProgress } from './progress.mjs';

/**
 * Whether node_modules holds what the lock file asks for, whoever put it there: a tree made by the developer's own
 * `npm ci` is as good as ours. npm writes its own lock file into node_modules as the last step of an install.
 *
 * @param {string} root
 */
export function isInstalled(root) {
  try {
    const read = (/** @type {string} */ file) => JSON.parse(fs.readFileSync(path.join(root, file), 'utf8')).packages;
    const wanted = read('package-lock.json');
    const found = read('node_modules/.package-lock.json');
    return Object.entries(wanted).every(([name, { optional, version, link }]) => {
      if (!name.startsWith('node_modules/') && !name.includes('/node_modules/')) return true;
      if (found[name] === undefined) return optional === true;
      return link === true || found[name].version === version;
    });
  } catch {
    return false;
  }
}

/** @param {string} output */
function explain(output) {
  if (/ENOTFOUND|EAI_AGAIN|ECONNREFUSED|ECONNRESET|ETIMEDOUT|ENETUNREACH|ERR_SOCKET_TIMEOUT|ENOTCACHED/.test(output))
    return 'The npm registry cannot be reached. The first run needs the network (or a filled npm cache) to fetch the locked dependencies; later runs do not.';
  if (/EUSAGE|out of sync|in sync/.test(output))
    return 'package.json and package-lock.json disagree: run `npm install --package-lock-only` and commit the lock file.';
  if (/ENOSPC/.test(output)) return 'The disk is full.';
  return 'npm ci failed; its output is above.';
}

/**
 * Installs the locked dependencies. Install scripts are off: nothing that we use needs one, and what does not run
 * cannot harm.
 *
 * @param {string} root
 */
export async function install(root) {
  const started = performance.now();
  const args = ['ci', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund', '--loglevel=error'];
  const npm = process.env['npm_execpath'];
  const options = { cwd: root, capture: true };
  const result = await withProgress('installing the locked dependencies', () =>
    npm?.endsWith('.js')
      ? runNode(npm, args, options)
      : run('npm', args, { ...options, shell: process.platform === 'win32' }),
  );
  if (result.code !== 0) {
    process.stderr.write(result.output);
    throw new Error(explain(result.output));
  }
  console.error(`installed in ${((performance.now() - started) / 1000).toFixed(1)} s`);
}
