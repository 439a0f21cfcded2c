import fs from 'node:fs';
import path from 'node:path';
import { rolldown } from './folder.mjs';
import { recentVersion } from './versions.mjs';

const guide = new URL('../../docs/operations/platforms.md', import.meta.url);

/** Starting a gateway loads protobufjs and parses the .proto files. The engine's worker must be in the bundle too. */
const gatewayProgram = `import { openPeer } from 'coterie';
import { serveEtcd } from 'coterie/etcd';
const peer = await openPeer({ name: 'a', dataDir: 'data/gateway', cluster: { id: 'example', solo: true }, thread: true });
const { url } = await serveEtcd(peer, { port: 0, open: true });
const response = await fetch(url + '/v3/lease/timetolive', { method: 'POST', body: '{"ID":"9000000000000000001"}' });
console.log((await response.json()).ID);
await peer.close();
`;

/** The console's page must be in the package and in a bundle. Its reads cross to the engine's worker. */
const consoleProgram = `import { once } from 'node:events';
import { createServer } from 'node:http';
import { openPeer } from 'coterie';
import { createConsole } from 'coterie/console';
const peer = await openPeer({ name: 'a', dataDir: 'data/console', cluster: { id: 'example', solo: true }, thread: true });
await peer.put('greeting', 'hello');
const server = createServer(createConsole(peer, { open: true })).listen(0, '127.0.0.1');
await once(server, 'listening');
const url = 'http://127.0.0.1:' + server.address().port;
const script = await (await fetch(url + '/console.js')).text();
const keys = await fetch(url + '/console-api/keys', { method: 'POST', headers: { 'x-coterie-console': '1' }, body: '{}' });
console.log(script.includes('Leader changes'), (await keys.json()).items[0].key);
server.close();
await peer.close();
`;

/** Neither optional library is installed. */
const backupsProgram = `import { openPeer } from 'coterie';
import { scheduleBackups } from 'coterie/backups';
const peer = await openPeer({ name: 'a', dataDir: 'data/backed-up', cluster: { id: 'example', solo: true } });
for (const options of [{ to: 's3://bucket' }, { to: 'data/backups', encryptTo: ['age1'] }])
  await scheduleBackups(peer, options).catch((error) => console.log(error.message.split(': ').at(-1)));
console.log((await (await scheduleBackups(peer, { to: 'data/backups' })).run()).keys > 0);
await peer.close();
`;
const backupsOutput = 'npm install @aws-sdk/client-s3\nnpm install age-encryption\ntrue\n';

/**
 * Bundles the README's programs with the guide's commands, and runs them where nothing else is installed than what the
 * commands leave outside. Spoils the folder.
 *
 * @param {import('./folder.mjs').Folder} folder which has those programs and what they need
 * @returns {string} what was seen
 */
export function bundled(folder) {
  const text = fs.readFileSync(guide, 'utf8');
  const command = /^npx esbuild (?:.*\\\n)*.*$/m.exec(text)?.[0];
  const rolldownFlags = /^npx rolldown app\.mjs (.*) --file bundle\.mjs$/m.exec(text)?.[1]?.split(' ');
  if (command === undefined || rolldownFlags === undefined) throw new Error('the guide does not say how to bundle');
  if (process.platform === 'win32') return 'not bundled: the command is one for other shells';
  folder.npm('install', '--no-audit', '--no-fund', '--no-save', `esbuild@${recentVersion('esbuild')}`);
  const runsGateway = (/** @type {string} */ file) => folder.prints(file, '9000000000000000001\n');
  const runsConsole = (/** @type {string} */ file) => folder.prints(file, 'true greeting\n');
  folder.write('gateway.mjs', gatewayProgram);
  runsGateway('gateway.mjs');
  folder.write('console.mjs', consoleProgram);
  runsConsole('console.mjs');
  folder.write('backups.mjs', backupsProgram);
  folder.prints('backups.mjs', backupsOutput);
  for (const each of [
    command.replace('service.mjs', 'backups.mjs').replace('bundle.mjs', 'backups-bundle.mjs'),
    command.replace('service.mjs', 'three-peers.mjs'),
    command.replace('service.mjs', 'quick-start.mjs').replace('bundle.mjs', 'shared-bundle.mjs'),
    command.replace('service.mjs', 'gateway.mjs').replace('bundle.mjs', 'gateway-bundle.mjs'),
    command.replace('service.mjs', 'console.mjs').replace('bundle.mjs', 'console-bundle.mjs'),
  ]) {
    const said = folder.run('sh', '-c', `${each} --log-level=warning 2>&1`);
    if (said !== '') throw new Error(`esbuild said ${said}`);
  }
  const roll = (/** @type {string[]} */ ...args) => folder.run(process.execPath, rolldown, ...args, ...rolldownFlags);
  roll('three-peers.mjs', '--file', 'rolled.mjs');
  roll('thread.mjs', '--file', 'thread-rolled.mjs');
  roll('console.mjs', '--file', 'console-rolled.mjs', '--no-codeSplitting');
  roll('backups.mjs', '--file', 'backups-rolled.mjs', '--no-codeSplitting');
  for (const name of ['coterie', 'ws', 'msgpackr', 'protobufjs', 'long'])
    fs.rmSync(path.join(folder.path, 'node_modules', name), { recursive: true });
  for (const [file, expected] of Object.entries({
    'bundle.mjs': 'hello\ntrue\n',
    'shared-bundle.mjs': 'invoice 1\n',
    'rolled.mjs': 'hello\ntrue\n',
    'thread-rolled.mjs': 'true\n',
    'backups-bundle.mjs': backupsOutput,
    'backups-rolled.mjs': backupsOutput,
  })) {
    fs.rmSync(path.join(folder.path, 'data'), { recursive: true, force: true });
    const printed = folder.run(folder.runtime.node, file);
    if (!printed.startsWith(expected)) throw new Error(`${file} printed ${JSON.stringify(printed)}`);
  }
  runsGateway('gateway-bundle.mjs');
  runsConsole('console-bundle.mjs');
  runsConsole('console-rolled.mjs');
  return 'programs run as one file of esbuild or rolldown, also with the engine thread and the console';
}
