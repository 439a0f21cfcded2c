// Tools that replace how Node.js finds or opens files.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';

const program = `import { openSharedPeer } from 'coterie';
export async function use(meanwhile) {
  const kv = await openSharedPeer({ name: 'a', dataDir: 'data', cluster: { id: 'example', solo: true }, thread: true });
  const { ok } = await kv.put('k', 'v');
  await meanwhile?.();
  await kv.close();
  return ok;
}
`;
const main = `import { use } from './use.mjs';\nconsole.log(await use());\n`;
const withBackup = `import { exec } from 'node:child_process';
import { promisify } from 'node:util';
${main.replace('use()', "use(() => promisify(exec)('coterie backup --data-dir data store.backup'))")}`;

/** @param {import('./folder.mjs').Folder} folder an empty one @param {string} tarball */
export function underYarn(folder, tarball) {
  folder.npm('install', '--no-audit', '--no-fund', '--prefix', 'tools', '@yarnpkg/cli-dist@4');
  const registry = folder.npm('config', 'get', 'registry').trim();
  const settings = { npmRegistryServer: registry, unsafeHttpWhitelist: [new URL(registry).hostname] };
  const offline = { enableTelemetry: false, enableGlobalCache: false, enableImmutableInstalls: false };
  folder.write('.yarnrc.yml', JSON.stringify({ ...settings, ...offline, globalFolder: '.yarn/global' }));
  folder.write('yarn.lock', '');
  const yarn = (/** @type {string[]} */ ...args) =>
    folder.run(process.execPath, 'tools/node_modules/@yarnpkg/cli-dist/bin/yarn.js', ...args);
  yarn('add', `coterie@file:${tarball}`);
  folder.write('use.mjs', program);
  folder.write('main.mjs', withBackup);
  assert.equal(yarn('node', 'main.mjs'), 'true\n');
  return "a peer, its thread and a backup work under Yarn's Plug'n'Play";
}

/** @param {import('./folder.mjs').Folder} folder an empty one @param {string} tarball */
export function inNext(folder, tarball) {
  folder.npm('install', '--no-audit', '--no-fund', tarball, 'next@16', 'react@19', 'react-dom@19');
  folder.npm('pkg', 'set', 'type=module');
  fs.mkdirSync(path.join(folder.path, 'app'));
  folder.write('app/route.js', `${program}export const POST = async () => Response.json(await use());\n`);
  folder.write('next.config.mjs', "export default { output: 'standalone', serverExternalPackages: ['coterie'] };\n");
  folder.environment = { ...folder.environment, NEXT_TELEMETRY_DISABLED: '1' };
  folder.run(process.execPath, 'node_modules/next/dist/bin/next', 'build');
  fs.rmSync(path.join(folder.path, 'node_modules'), { recursive: true });
  folder.write('.next/standalone/use.mjs', program);
  folder.write('.next/standalone/main.mjs', main);
  folder.prints('.next/standalone/main.mjs', 'true\n');
  return "Next.js builds, and its standalone output has a peer's libraries";
}
