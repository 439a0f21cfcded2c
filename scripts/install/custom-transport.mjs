import fs from 'node:fs';
import { tsc } from './folder.mjs';

const example = new URL('../../examples/src/custom-transport/', import.meta.url);

/** Uses every entry that `coterie` has for its parts. They must share one copy of each class. */
const program = `
import assert from 'node:assert/strict';
import { CoterieError, createLocks as fromMain } from 'coterie';
import { openStore } from 'coterie/mvcc';
import { transportSuite } from 'coterie/raft/testing';
import { createLocks } from 'coterie/recipes';
import { NetTransport } from './net-transport.js';

const suite = transportSuite(async () => new NetTransport(), undefined, { snapshots: 'required' });
for (const test of suite.tests) await test.run();

const store = await openStore({ dir: ':memory:' });
assert.equal(await createLocks(store).mutex('m').run(() => 'held'), 'held');
await store.close();
await assert.rejects(store.get('key'), CoterieError);
assert.equal(createLocks, fromMain);
console.log(suite.tests.length - suite.skipped.length);
`;

/**
 * Compiles the example transport against the installed package and runs the conformance suite on it.
 *
 * @param {import('./folder.mjs').Folder} folder where `coterie` and Node's types are installed
 * @returns {string} the result, for the log
 */
export function customTransport(folder) {
  fs.mkdirSync(`${folder.path}/transport`);
  folder.write('transport/package.json', '{ "type": "module" }');
  folder.write('transport/conformance.ts', program);
  for (const file of ['address.ts', 'exchanges.ts', 'frames.ts', 'keep-alive.ts', 'net-transport.ts'])
    folder.write(`transport/${file}`, fs.readFileSync(new URL(file, example), 'utf8'));
  const flags = ['--strict', '--skipLibCheck', 'false', '--target', 'es2023', '--module', 'nodenext'];
  folder.run(process.execPath, tsc, ...flags, '--types', 'node', 'transport/conformance.ts');
  const passed = Number(folder.run(folder.runtime.node, 'transport/conformance.js'));
  if (!(passed > 0)) throw new Error('the conformance suite ran no test');
  return `a custom transport passes ${passed} conformance tests`;
}
