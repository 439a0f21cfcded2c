import { openStore } from '@coterie/mvcc';
import { once } from 'node:events';
import fs from 'node:fs';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { openStateMachine, type StateMachineOptions } from '../src/index.js';
import { securedCluster } from './secured-cluster.js';

async function open(options: object) {
  let text = '';
  const machine = await openStateMachine({
    apply: (command) => (text += command.toString()),
    snapshot: () => text,
    restore: (snapshot) => void (text = snapshot.toString()),
    ...options,
  } as StateMachineOptions<string>);
  onTestFinished(() => machine.close());
  return machine;
}

const cluster = { id: 'test', peers: { a: 'ws://127.0.0.1:22001' } };
const secured = { id: 'test', peers: { a: 'wss://127.0.0.1:22001' }, secret: 'Zr4t8YcV2nXq6MwS9dKe3JpG7uHf5BaL' };

test.each([
  ['secret', { secret: 'misplaced' }],
  ['cluster.secrets', { cluster: { ...cluster, secrets: [] } }],
  ['secrets', { cluster: { ...cluster, secret: '' } }],
  ['cluster.peers', { name: 'b' }],
  ['cluster.peers', { cluster: { id: 'test' } }],
  ['url', { cluster: { id: 'test', peers: { a: 'ws://a.invalid' } } }],
  ['listen', { listen: undefined }],
  ['listen.host', { listen: { port: 0, host: '0.0.0.0' } }],
  ['listen.tls', { listen: { port: 0, tls: true } }],
  ['listen.tls', { listen: { server: http.createServer(), path: '/', tls: 'secret' }, cluster: secured }],
  ['listen.tls', { listen: { port: 0, tls: 'secret' }, cluster: { ...cluster, secret: secured.secret } }],
  ['dataDir', { dataDir: '' }],
  ['apply', { apply: async () => 1 }],
  ['restore', { restore: undefined }],
  ['replace', { replace: 'false' }],
  ['snapshotEntries', { limits: { snapshotEntries: 0 } }],
  ['entryCommands', { limits: { entryCommands: 0 } }],
  ['electionTimeoutMs', { electionTimeoutMs: -1 }],
])('refuses a bad %s before it writes', async (argument, bad) => {
  const { dataDir } = (await securedCluster(['a']))('a');
  const options = { name: 'a', dataDir, cluster, listen: { port: 0 }, ...bad };
  await expect(open(options)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument });
  expect(fs.existsSync(dataDir)).toBe(false);
});

test('refuses a peer with a wrong secret, and accepts it with the right one', async () => {
  const optionsOf = await securedCluster(['a', 'b']);
  const a = await open({ ...optionsOf('a'), logger: false });
  const secret = 'Zr4t8YcV2nXq6MwS9dKe3JpG7uHf5BaL';
  const wrong = await open({ ...optionsOf('b'), cluster: { ...optionsOf('b').cluster, secret }, logger: false });
  await expect.poll(() => a.status().problems.join(), { timeout: 20_000 }).toContain('secret');
  expect(a.status().state).toBe('starting');
  await wrong.close();
  const b = await open(optionsOf('b'));
  expect([await a.propose('1'), await b.propose('2')]).toEqual(['1', '12']);
});

test('locks its directory, and can reopen it at another address', async () => {
  const options = (await securedCluster(['a']))('a');
  const first = await open(options);
  await first.propose('1');
  await expect(open(options)).rejects.toMatchObject({ code: 'ERR_DATA_DIR_IN_USE' });
  await first.close();
  expect(first.status().state).toBe('closed');
  await expect(openStore({ dir: options.dataDir })).rejects.toThrow('state-machine/1');
  const server = http.createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await expect(open({ ...options, listen: { port } })).rejects.toMatchObject({ code: 'ERR_LISTEN' });
  const moved = { id: 'test', peers: { a: `ws://127.0.0.1:${port}/raft` }, secret: secured.secret };
  const second = await open({ ...options, cluster: moved, listen: { server, path: '/raft' } });
  expect(await second.propose('2')).toBe('12');
});

test('takes inherited functions, and is unaffected by later changes to its options', async () => {
  const own = { apply: () => 'first', snapshot: () => '', restore: () => undefined };
  const placement = { ...(await securedCluster(['a']))('a'), limits: { snapshotEntries: 1 } };
  const options = Object.assign(Object.create(own) as typeof own, placement);
  const opening = openStateMachine(options);
  Object.assign(options, { name: 'b', apply: () => 'second' });
  const machine = await opening;
  onTestFinished(() => machine.close());
  expect(await machine.propose('')).toBe('first');
});

test.each([
  [undefined, 1],
  [8, 3],
])('with entryCommands %s, 24 commands that are proposed together take %i entries', async (entryCommands, entries) => {
  const machine = await open({ ...(await securedCluster(['a']))('a'), limits: { entryCommands } });
  await machine.read();
  const before = machine.status().appliedIndex;
  await Promise.all(Array.from({ length: 24 }, () => machine.propose('x')));
  expect(machine.status().appliedIndex - before).toBe(entries);
});

test('warns of an entry whose apply takes half an election timeout, and names the limit', async () => {
  const warned = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => warned.mockRestore());
  const apply = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 260);
  const machine = await open({ ...(await securedCluster(['a']))('a'), apply });
  await machine.read();
  await Promise.all([machine.propose('x'), machine.propose('y')]);
  expect(warned.mock.calls.map(([warning]) => String(warning)).join()).toMatch(/2 commands.*limits\.entryCommands/);
});
