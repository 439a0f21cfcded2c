import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { installedApart } from './getting-started/apart.js';
import { ReaderFolder } from './getting-started/reader.js';

const test = `import { expect, jest, test } from '@jest/globals';
import { CoterieError, openPeer } from 'coterie';

test('a peer with a thread', async () => {
  const peer = await openPeer({ name: 'a', dataDir: 'data', cluster: { id: 'test', solo: true }, thread: true });
  jest.useFakeTimers();
  const bytes = peer.withEncoding({ value: 'bytes' });
  await bytes.put('k', Uint8Array.of(1));
  expect((await bytes.get('k')).value).toStrictEqual(Uint8Array.of(1));
  expect(await peer.members.list()).toEqual([expect.objectContaining({ name: 'a' })]);
  await expect(peer.get('k', { revision: 99 })).rejects.toBeInstanceOf(CoterieError);
  await peer.close();
}, 100_000);
`;

it.skipIf(lacks('symlinks'))(
  "the engine's thread works inside jest's sandbox, with fake timers",
  { timeout: 300_000 },
  (context) => {
    const jest = installedApart(context, 'jest', '30.5.2');
    using folder = new ReaderFolder(new Map([['thread.test.mjs', test]]), { jest });
    const args = ['--experimental-vm-modules', 'node_modules/jest/bin/jest.js', 'thread'];
    const { status, stderr } = spawnSync(process.execPath, args, {
      cwd: folder.path,
      encoding: 'utf8',
      timeout: 200_000,
    });
    expect(status, stderr).toBe(0);
  },
);
