import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import { nodeFileSystem } from '@coterie/wal';
import type * as Wal from '@coterie/wal';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { connect, createHttpHandler, openSharedPeer } from '../../src/index.js';
import { collectWarnings, secret, Site, type Handle } from './handles.js';

const patient = { timeout: 30_000 };
const fixture = (name: string) =>
  fileURLToPath(new URL(`../../../transport-ws/test/fixtures/localhost-${name}.pem`, import.meta.url));

// The log is written on this thread, where a test can fail its writes.
vi.mock('@coterie/wal', async (original) => {
  const wal = await original<typeof Wal>();
  const options = { fs: wal.nodeFileSystem, schedule: (_ms: number, fn: () => void) => void setImmediate(fn) };
  return { ...wal, ThreadWalRunner: wal.InlineWalRunner.bind(null, options) };
});
afterEach(() => void vi.restoreAllMocks());

test.concurrent.for(['peer', 'thread', 'shared host', 'client'] as const)(
  'a %s warns of a certificate that it does not trust',
  async (kind, { expect }) => {
    using warnings = collectWarnings();
    await using site = await Site.of(2);
    for (const name of site.names) site.peers[name] = site.peers[name]!.replace('ws:', 'wss:');
    const tls = { certFile: fixture('cert'), keyFile: fixture('key') };
    const withTls = (at: number) => ({ listen: { ...site.options(at).listen, host: '127.0.0.1', tls } });
    const { name } = await site.other(1, withTls(1));
    const url = site.peers[name]!;
    if (kind === 'client') site.keep(await connect({ urls: [url], cluster: { id: 'handles', secret }, lazy: true }));
    else await site.open(kind, withTls(0));
    const code = kind === 'client' ? '(REFUSED|NO_QUORUM)' : 'REFUSED';
    await expect
      .poll(() => warnings.filter((line) => line.includes(name) || line.includes(url)), patient)
      .toContainEqual(expect.stringMatching(new RegExp(`^COTERIE_${code} .*self.signed`, 'i')));
  },
);

/** Fails the chosen writes to the log. */
function failWrites(code: string, chosen: (bytes: Buffer) => boolean): { count: number } {
  const [failures, write] = [{ count: 0 }, nodeFileSystem.write.bind(nodeFileSystem)];
  vi.spyOn(nodeFileSystem, 'write').mockImplementation((file, bytes, at) => {
    if (chosen(Buffer.from(bytes))) {
      failures.count++;
      throw Object.assign(new Error(`${code}: write`), { code, syscall: 'write' });
    }
    write(file, bytes, at);
  });
  return failures;
}

/** Writes until the log fails to preallocate a segment, which it fills with zeros. */
async function fillDisk(kv: Pick<Handle, 'put'>): Promise<void> {
  await kv.put('k', 'v');
  const failures = failWrites('ENOSPC', (bytes) => bytes.every((byte) => byte === 0));
  for (let puts = 0; puts < 300 && failures.count === 0; puts++)
    await kv.put('k', 'a stored value'.repeat(10_000)).catch(String);
}

describe.each(['store', 'peer', 'shared host'] as const)('a %s', (kind) => {
  test('warns once of a full disk', async () => {
    using warnings = collectWarnings();
    await using site = await Site.of(1);
    const kv = await site.open(kind);
    // A member must notice it without a refused write of its own.
    const client = { urls: Object.values(site.peers), cluster: { id: 'handles', secret }, logger: false } as const;
    await fillDisk(kind === 'store' ? kv : site.keep(await connect(client)));
    if (kind !== 'store') await expect.poll(() => warnings, patient).toHaveLength(1);
    await expect(kv.put('k', 'a stored value', { timeoutMs: 1_000 })).rejects.toThrow();
    await new Promise(setImmediate);
    expect(warnings).toEqual([expect.stringMatching(/^COTERIE_NO_SPACE .*disk has no space/)]);
    expect(warnings.join()).not.toContain('a stored value');
  });

  test('warns when a disk error stops it', async () => {
    using warnings = collectWarnings();
    await using site = await Site.of(1);
    const kv = await site.open(kind);
    await kv.put('k', 'v');
    failWrites('EIO', (bytes) => bytes.includes('a stored value'));
    await expect(kv.put('k', 'a stored value', { timeoutMs: 3_000 })).rejects.toThrow();
    await expect
      .poll(() => warnings, patient)
      .toContainEqual(expect.stringMatching(/^COTERIE_STOPPED .*has stopped serving.*EIO/));
    expect(warnings).toEqual([...new Set(warnings)]);
    expect(warnings.join()).not.toContain('a stored value');
  });
});

test('a worker is live but not ready while its host does not answer', async () => {
  await using site = await Site.of(1);
  const options = site.options(0, { logger: false });
  const program = `
    const { openSharedPeer } = await import(${JSON.stringify(new URL('../../dist/index.js', import.meta.url))});
    await (await openSharedPeer(${JSON.stringify(options)})).ready();
    console.log('hosting');
    for await (const _ of process.stdin);
    process.stdout.write('blocking', () => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60_000);
      process.exit();
    });`;
  const host = spawn(process.execPath, ['--input-type=module', '-e', program]);
  site.keep({ close: () => host.kill('SIGKILL') });
  await once(host.stdout, 'data');
  const kv = site.keep(await openSharedPeer(options));
  const server = site.keep(createServer(createHttpHandler(kv)).listen(0, '127.0.0.1'));
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const probes = () => Promise.all(['livez', 'readyz'].map(async (route) => (await fetch(`${url}/${route}`)).status));
  host.stdin.end();
  await once(host.stdout, 'data');
  expect(await probes()).toEqual([200, 503]);
  await expect(kv.metrics({ timeoutMs: 100 })).rejects.toThrow('the host of the shared peer has not answered');
  host.kill('SIGKILL');
  await expect.poll(probes, patient).toEqual([200, 200]);
});

test.each(['store', 'peer', 'client', 'shared host', 'shared worker'] as const)(
  'the error of a write on a %s names a full disk',
  async (kind) => {
    await using site = await Site.of(1);
    const kv = await site.open(kind, { logger: false });
    await fillDisk(kv);
    await expect(kv.put('k', 'v', { timeoutMs: 3_000 })).rejects.toThrow('the disk has no space');
  },
);
