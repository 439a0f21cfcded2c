// The license texts that go with a bundle. They follow from its modules, so that a new library cannot be forgotten.
import fs from 'node:fs';
import path from 'node:path';

/**
 * The license text of an installed library.
 *
 * @param {string} folder
 * @throws Error if it has none
 */
function licenseOf(folder) {
  const { name, license, author } = JSON.parse(fs.readFileSync(path.join(folder, 'package.json'), 'utf8'));
  const file = fs.readdirSync(folder).find((each) => /^licen[cs]e/i.test(each));
  if (file !== undefined) return fs.readFileSync(path.join(folder, file), 'utf8');
  if (license !== 'Apache-2.0') throw new Error(`the bundled library ${name} has no license text`);
  // This license has the same text for everyone, so a package may only name it.
  const notice = fs.readFileSync(new URL('../../NOTICE', import.meta.url), 'utf8');
  return `By ${author?.name ?? author}\n${notice.split(/^-{80}\r?\n/m)[1]}`;
}

/**
 * Comments with the license of each library in a bundle, and with the notices of code that it took from others.
 * Minifying would remove those.
 *
 * @param {{ modules: Record<string, { renderedLength: number }> }} chunk
 */
export function licenseComments({ modules }) {
  const comments = new Set();
  for (const [file, { renderedLength }] of Object.entries(modules)) {
    const [folder, name] = /^.*\/node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(file.replaceAll('\\', '/')) ?? [];
    if (folder === undefined || renderedLength === 0) continue;
    comments.add(`/*! License of ${name}\n${licenseOf(folder)}*/\n`);
    for (const [comment] of fs.readFileSync(file, 'utf8').matchAll(/^\/\*.*?\*\//gms))
      if (/\bCopyright\b/.test(comment)) comments.add(`${comment}\n`);
  }
  return [...comments].join('');
}
