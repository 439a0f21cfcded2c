// What the entry points of an installed `coterie` resolve to, and what they load.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import { rolldown, root, tsc } from './folder.mjs';

/** @typedef {import('./folder.mjs').Folder} Folder */

const manifest = JSON.parse(fs.readFileSync(path.join(root, 'package.json'), 'utf8'));

const optional = /^coterie\/(keyv|express-session|unstorage|fastify|nestjs|socket\.io)$/;
const all = Object.entries(manifest.exports).flatMap(([name, to]) =>
  typeof to === 'string' ? [] : [`coterie${name.slice(1)}`],
);
/** The entry points that need no other library. */
export const selfContained = all.filter((name) => !optional.test(name));

const oneBuild = `const assert = require('node:assert/strict');
for (const name of ${JSON.stringify(all)})
  assert.match(require.resolve(name), /\\.js$/);
import('coterie').then(({ CoterieError }) => assert.equal(CoterieError, require('coterie').CoterieError));
`;

const typed = `${selfContained.map((name, at) => `export * as entry${at} from '${name}';`).join('\n')}
import { openPeer } from 'coterie';
// @ts-expect-error This would compile if the types were any.
void openPeer(42);
`;

/** A declaration file must be able to name what a call returns. */
const inferred = `import type { Client } from 'coterie/client';
export const use = (client: Client) => [client.get('k'), client.update('k', () => 'v')] as const;
`;

/** @param {Folder} folder @param {string[]} args */
export function compile(folder, ...args) {
  const strict = ['--noEmit', '--strict', '--target', 'es2022', '--lib', 'es2022', '--types', 'node'];
  folder.run(process.execPath, tsc, ...strict, ...args);
}

/** The flags of a CommonJS project with TypeScript's old `node` resolution. */
export const node10 = ['--module', 'commonjs', '--moduleResolution', 'node10', '--ignoreDeprecations', '6.0'];

/** @param {Folder} folder has only `coterie` and `@types/node` */
export function entryPoints(folder) {
  const others = ['keyv', 'express-rate-limit', '@fastify/rate-limit', '@nestjs/throttler', 'socket.io'];
  for (const name of [...Object.keys(manifest.peerDependencies), ...others])
    assert.ok(!fs.existsSync(path.join(folder.path, 'node_modules', name)), `${name} was installed`);

  folder.write('one-build.cjs', oneBuild);
  folder.run(folder.runtime.node, 'one-build.cjs');
  folder.write('required.cjs', "console.log(require('coterie/client').connect);");
  folder.run(process.execPath, rolldown, 'required.cjs', '--platform=node', '--sourcemap', '--dir=required');
  const { sources } = JSON.parse(fs.readFileSync(path.join(folder.path, 'required/required.js.map'), 'utf8'));
  assert.match(sources.join('\n'), /client\/(src|dist)\/|dist\/common\.js/);
  assert.doesNotMatch(sources.join('\n'), /coterie\/(.*\/)?dist\/.*\.cjs/);

  folder.write('typed.cts', typed);
  compile(folder, '--skipLibCheck', 'false', '--module', 'nodenext', 'typed.cts');
  compile(folder, '--skipLibCheck', 'false', ...node10, 'typed.cts');
  folder.write('inferred.mts', inferred);
  compile(folder, '--declaration', '--module', 'nodenext', 'inferred.mts');
  return 'require gets the ES build in Node.js and rolldown; the types compile as CommonJS without optional libraries';
}

/** Prints the source files behind the modules that an import loads, according to their source maps. */
const sourcesProgram = `import fs from 'node:fs';
import { Session } from 'node:inspector';
await import(process.argv[2]);
const session = new Session();
session.connect();
session.on('Debugger.scriptParsed', ({ params: { url } }) => {
  if (!/^file:.*node_modules\\/@?coterie\\//.test(url) || !fs.existsSync(new URL(url + '.map'))) return;
  for (const source of JSON.parse(fs.readFileSync(new URL(url + '.map'))).sources)
    fs.writeSync(1, new URL(source, url).pathname + '\\n');
});
session.post('Debugger.enable');
`;

/** @param {Folder} folder has the libraries of the integrations too */
export function loadedCode(folder) {
  folder.write('sources.mjs', sourcesProgram);
  const parts = (/** @type {string} */ name) => {
    const sources = folder.run(folder.runtime.node, 'sources.mjs', name);
    const part =
      /(?<=\/integrations\/src\/)(adapters|frameworks|socket-io|rate-limit)\b|(?<=\/)(peer|store|backups)(?=\/src\/)/g;
    return [...new Set(sources.match(part))].sort();
  };
  assert.deepEqual(parts('coterie'), ['peer', 'store']);
  assert.deepEqual(parts('coterie/fastify'), ['frameworks', 'peer', 'store']);
  assert.deepEqual(parts('coterie/socket.io'), ['adapters', 'socket-io']);
  assert.deepEqual(parts('coterie/rate-limit'), ['adapters', 'rate-limit']);
  return 'coterie loads no integration, and the Socket.IO adapter and the rate-limit stores load no peer';
}
