import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';

const installed = fileURLToPath(new URL('../../../node_modules', import.meta.url));

/** The packages that the guide tells its reader to install. */
const packages = ['coterie', 'express'];

/** A folder with the files of the page and what `npm install` would have put there. */
export class ReaderFolder implements Disposable {
  readonly path = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-guide-'));

  constructor(files: ReadonlyMap<string, string>, more: Readonly<Record<string, string>> = {}) {
    const modules = path.join(this.path, 'node_modules');
    fs.mkdirSync(modules);
    const targets = { ...Object.fromEntries(packages.map((name) => [name, path.join(installed, name)])), ...more };
    for (const [name, target] of Object.entries(targets)) {
      fs.symlinkSync(target, path.join(modules, name), 'junction');
    }
    // npm links a workspace's command only if it was built before the install, which a fresh clone's is not.
    fs.mkdirSync(path.join(modules, '.bin'));
    fs.symlinkSync(path.join(installed, 'coterie/dist/cli/main.js'), path.join(modules, '.bin/coterie'));
    for (const name of fs.readdirSync(path.join(installed, '.bin')).filter((each) => each !== 'coterie'))
      fs.symlinkSync(path.join(installed, '.bin', name), path.join(modules, '.bin', name));
    fs.writeFileSync(path.join(this.path, 'package.json'), '{}');
    for (const [name, text] of files) fs.writeFileSync(path.join(this.path, name), text);
  }

  [Symbol.dispose](): void {
    fs.rmSync(this.path, { recursive: true, force: true, maxRetries: 3 });
  }
}
