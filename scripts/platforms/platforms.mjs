// How each platform of `npm run platforms` is set up.
import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';

/**
 * @typedef {object} Platform
 * @property {string[]} command runs the program whose path follows
 * @property {string} folder holds the data
 * @property {Record<string, string>} [env]
 * @property {string[]} [moreSteps]
 *
 * @typedef {(installed: import('../install/folder.mjs').Folder, cleanUps: (() => void)[]) => Platform} SetUp
 */

const imageBytes = 4 * 2 ** 30;

/** @param {string} program @param {string} remedy */
function need(program, remedy) {
  if (spawnSync('sh', ['-c', 'command -v "$0"', program]).status !== 0)
    throw new Error(`${program} is not on the PATH: ${remedy}`);
}

/** @param {string} program @param {string[]} args */
const call = (program, ...args) => execFileSync(program, args, { encoding: 'utf8', stdio: 'pipe' }).trim();

/** @type {Record<string, SetUp>} */
export const platforms = {
  node: (installed) => ({ command: [process.execPath], folder: installed.path }),

  /** A disk that ignores letter case, as those of macOS and Windows do. */
  exfat(installed, cleanUps) {
    if (process.getuid?.() !== 0) throw new Error('mounting a disk image needs root');
    for (const program of ['mkfs.exfat', 'mount.exfat-fuse']) need(program, 'apt-get install exfat-fuse exfatprogs');
    const image = path.join(installed.path, 'exfat.img');
    const folder = path.join(installed.path, 'exfat');
    fs.writeFileSync(image, '');
    fs.truncateSync(image, imageBytes);
    fs.mkdirSync(folder);
    const device = call('losetup', '--find', '--show', image);
    cleanUps.push(() => call('losetup', '--detach', device));
    call('mkfs.exfat', device);
    call('mount.exfat-fuse', device, folder);
    cleanUps.push(() => call('umount', '--lazy', folder));
    return { command: [process.execPath], folder };
  },

  // Tested with Wine 8. It cannot test a power loss, a `%` in an argument, or the killing of child processes.
  wine(installed, cleanUps) {
    need('wine', 'apt-get install --no-install-recommends wine64 wine');
    const node = process.env['COTERIE_WINDOWS_NODE'];
    if (node === undefined || !fs.existsSync(node)) {
      const source = 'nodejs.org, or `micromamba create -p DIR --platform win-64 -c conda-forge nodejs=20`';
      throw new Error(`set COTERIE_WINDOWS_NODE to the node.exe of Node for Windows, from ${source}`);
    }
    const env = {
      WINEPREFIX: path.join(installed.path, 'wine'),
      WINEARCH: 'win64',
      WINEDEBUG: '-all',
      // Otherwise Wine offers to download .NET and a browser engine.
      WINEDLLOVERRIDES: 'mscoree,mshtml=',
    };
    const options = { env: { ...process.env, ...env }, stdio: /** @type {const} */ ('ignore') };
    cleanUps.push(() => spawnSync('wineserver', ['--kill'], options));
    execFileSync('wine', ['wineboot', '--init'], options);
    execFileSync('wine', ['winecfg', '-v', 'win10'], options);
    const moreSteps = ['unusual paths', 'busy files', 'busy store', 'busy log', 'batch files', 'console signals'];
    return { command: ['wine', path.resolve(node)], folder: installed.path, env, moreSteps };
  },

  bun(installed) {
    need('bun', 'npm install --global bun');
    return { command: ['bun'], folder: installed.path };
  },

  deno(installed) {
    need('deno', 'npm install --global deno');
    return { command: ['deno', 'run', '--allow-all'], folder: installed.path, env: { DENO_NO_UPDATE_CHECK: '1' } };
  },
};
