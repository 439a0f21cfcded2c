import { freePorts } from '@coterie/examples/free-ports';
import { openStore, restoreStore } from '@coterie/mvcc';
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import net, { type AddressInfo } from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { Readable } from 'node:stream';
import { pathToFileURL } from 'node:url';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { inspectDataDir, openPeer, recoverCluster, restoreBackup, type PeerOptions } from '../src/index.js';

let root: string;
beforeEach(() => {
  // Errors show the resolved path, and on macOS the temporary folder is behind a symbolic link.
  root = fs.realpathSync(fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-open-')));
});
afterEach(() => fs.rmSync(root, { recursive: true, force: true, maxRetries: 5 }));

const solo = { name: 'a', dataDir: ':memory:', cluster: { id: 'x', solo: true } } as const;
const inRoot = (name: string): string => path.join(root, name);

/** Every file with a hash of its content, to check that nothing was written. */
function files(): [string, string][] {
  const found = fs.readdirSync(root, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const names = found.map((entry) => path.join(entry.parentPath, entry.name)).sort();
  return names.map((name) => [name, createHash('sha256').update(fs.readFileSync(name)).digest('hex')]);
}

/** What a call is refused with, as text. */
async function refusal(call: Promise<{ close(): Promise<void> }>): Promise<string> {
  return call.then(
    async (open) => {
      await open.close();
      return 'not refused';
    },
    (error: unknown) => (error as Error).stack!.split('\n    at')[0]!,
  );
}

describe('openPeer refuses a data directory with a clear message', () => {
  it('if it is already open, and the peer that uses it keeps working', async () => {
    const dataDir = inRoot('open');
    await using peer = await openPeer({ ...solo, dataDir });
    await peer.put('k', 'v');
    expect(await refusal(openPeer({ ...solo, dataDir }))).toBe(
      `CoterieError [ERR_DATA_DIR_IN_USE]: the data directory ${fs.realpathSync(dataDir)} is in use by this process: close the peer or store that has it open, or choose another directory`,
    );
    expect(await peer.get('k')).toMatchObject({ value: 'v' });
  });

  it.each<[string, Partial<PeerOptions>]>([
    ['another member', { name: 'b' }],
    ['another cluster', { cluster: { id: 'y', solo: true } }],
    [
      'a cluster with a different peer list',
      { cluster: { id: 'x', peers: { a: 'ws://127.0.0.1:7001', b: 'ws://127.0.0.1:7002' } } },
    ],
  ])('if it belongs to %s, and its owner can still open it', async (_what, other) => {
    const dataDir = inRoot('taken');
    const owner = await openPeer({ ...solo, dataDir });
    await owner.put('k', 'v');
    await owner.close();
    const before = files();
    const listen = other.cluster !== undefined && 'peers' in other.cluster ? { listen: { port: 0 } } : {};
    const said = await refusal(openPeer({ ...solo, dataDir, ...other, ...listen }));
    expect(said).toContain(`[ERR_DATA_DIR_MISMATCH]: the data directory ${dataDir} belongs to`);
    expect(files()).toEqual(before);
    await using again = await openPeer({ ...solo, dataDir });
    expect(await again.get('k')).toMatchObject({ value: 'v' });
  });

  it.each(['file', 'file/below'])('if its path is a file, or below one: %s', async (name) => {
    fs.writeFileSync(inRoot('file'), '');
    const expected = `CoterieError [ERR_STORAGE]: cannot use the data directory ${inRoot(name)}: it is a file, or below one. Choose another directory`;
    expect(await refusal(openPeer({ ...solo, dataDir: inRoot(name) }))).toContain(expected);
    expect(await refusal(openStore({ dir: inRoot(name) }))).toContain(expected);
    const offline = [
      () => restoreStore(Readable.from([]), { dir: inRoot(name) }),
      () => restoreBackup(Readable.from([]), { ...solo, dataDir: inRoot(name) }),
    ];
    for (const call of offline) await expect(call()).rejects.toThrow(expected.slice(expected.indexOf('cannot')));
    // A path below a file does not exist.
    const looked = { code: name === 'file' ? 'ERR_STORAGE' : 'ERR_INVALID_ARGUMENT' };
    await expect(inspectDataDir({ dataDir: inRoot(name) })).rejects.toMatchObject(looked);
    await expect(recoverCluster({ dataDir: inRoot(name) })).rejects.toMatchObject(looked);
  });

  it.skipIf(lacks('nonRoot', 'permissions'))('if the user lacks write permission', async () => {
    fs.mkdirSync(inRoot('foreign'), 0o500);
    const said = await refusal(openPeer({ ...solo, dataDir: inRoot('foreign') }));
    expect(said).toContain(`cannot use the data directory ${inRoot('foreign')} (as user ${process.getuid!()})`);
    expect(said).toContain('chown');
  });
});

it('without a LevelDB binary, a peer on disk fails with a clear error, and one in memory works', () => {
  const program = `
    const { openPeer } = await import('${pathToFileURL(path.resolve(import.meta.dirname, '../dist/index.js')).href}');
    const peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'x', solo: true } });
    await peer.put('k', 'in memory');
    console.log((await peer.get('k')).value);
    await peer.close();
    await openPeer({ name: 'a', dataDir: ${JSON.stringify(inRoot('level'))}, cluster: { id: 'x', solo: true } });
  `;
  // The loader of prebuilt binaries prefers this variable to the real platform.
  const env = { ...process.env, npm_config_platform: 'plan9' };
  const args = ['--input-type=module', '--eval', program];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { env, encoding: 'utf8' });
  expect(stdout).toBe('in memory\n');
  expect(stderr).toMatch(/^CoterieError \[ERR_STORAGE\]: LevelDB .*cannot be loaded on .*Install the dependencies/m);
  expect(status).toBe(1);
});

it('a port in use fails openPeer with ERR_LISTEN, leaves no files, and allows a later attempt', async () => {
  const taken = net.createServer().listen(0, '127.0.0.1');
  await once(taken, 'listening');
  const { port } = taken.address() as AddressInfo;
  const [other] = await freePorts(1);
  const peers = { a: `ws://127.0.0.1:${port}`, b: `ws://127.0.0.1:${other}` };
  const options = { name: 'a', dataDir: inRoot('a'), cluster: { id: 'x', peers }, listen: { port, host: '127.0.0.1' } };
  await expect(openPeer(options)).rejects.toMatchObject({ code: 'ERR_LISTEN' });
  expect(files()).toEqual([]);
  expect(taken.listening).toBe(true);
  taken.close();
  await once(taken, 'close');
  await (await openPeer(options)).close();
});

it('a peer that cannot reach the others stores its identity, but does not bootstrap a cluster', async () => {
  const dataDir = inRoot('a');
  const [port = 0, ...others] = await freePorts(3);
  const [a, b, c] = [port, ...others].map((each) => `ws://127.0.0.1:${each}`) as [string, string, string];
  const peer = await openPeer({ name: 'a', dataDir, cluster: { id: 'x', peers: { a, b, c } }, listen: { port } });
  await expect(peer.ready({ timeoutMs: 1_000 })).rejects.toMatchObject({ code: 'ERR_NO_LEADER', retryable: true });
  const refused = { code: 'ERR_NO_LEADER', outcome: 'not-applied' };
  await expect(peer.put('k', 'v', { timeoutMs: 300 })).rejects.toMatchObject(refused);
  expect(peer.status().state).toBe('starting');
  const made = (): string[] => fs.readdirSync(dataDir).filter((name) => !name.startsWith('lock'));
  expect(made().sort()).toEqual(['HOLDER', 'IDENTITY']);
  await peer.close();
  expect(made()).toEqual(['IDENTITY']);
});
